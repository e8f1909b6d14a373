/** Enforces a node's `--refuse` flag on the node itself, whatever the leader assigns. */
import { refusalPlugin } from '../../../shared/model/placement/host-offer.ts';
import { type Refusable, refusableIn } from '../../../shared/model/placement/host-refusals.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import type { Cancellation } from '../../../shared/host/tasks/cancellation.ts';
import { FatalError } from '../../../shared/host/tasks/errors.ts';
import type { Controller, Executor } from './executor.ts';

export function refusing(executor: Executor, refused: readonly Refusable[]): Executor {
  if (refused.length === 0) return executor;
  return {
    runtime: executor.runtime,
    describe: async () => {
      const description = await executor.describe();
      const { engine = { engineVersion: '', labels: {}, plugins: [] } } = description;
      const plugins = [...engine.plugins, ...refused.map(refusalPlugin)];
      return { ...description, engine: { ...engine, plugins } };
    },
    controller: (task, dependencies) => {
      const controller = executor.controller(task, dependencies);
      const reason = refusalOf(task, refused);
      return reason === undefined ? controller : failing(controller, reason);
    },
    pull: executor.pull?.bind(executor),
    leftovers: () => executor.leftovers(),
    discard: (taskId) => executor.discard(taskId),
    close: () => executor.close(),
  };
}

function refusalOf({ spec: { runtime } }: Task, refused: readonly Refusable[]): string | undefined {
  if (runtime?.case !== 'container') return undefined;
  const settings = refusableIn(runtime.value);
  const what = refused.find((each) => settings[each] !== undefined);
  return what && `this node runs with --refuse ${what}, and the task uses "${settings[what]}"`;
}

/** The task may have been started before the flag was set, so it is stopped before it fails. */
function failing(controller: Controller, reason: string): Controller {
  const fail = async (cancellation: Cancellation): Promise<void> => {
    await controller.shutdown(cancellation);
    throw new FatalError(reason);
  };
  return {
    prepare: fail,
    start: fail,
    wait: fail,
    update: (task) => controller.update(task),
    shutdown: (cancellation) => controller.shutdown(cancellation),
    terminate: () => controller.terminate(),
    remove: () => controller.remove(),
    close: () => controller.close(),
    logs: (options, signal) => controller.logs(options, signal),
    access: (call) => controller.access(call),
    containerStatus: () => controller.containerStatus(),
    portStatus: () => controller.portStatus(),
    localPorts: () => controller.localPorts(),
  };
}
