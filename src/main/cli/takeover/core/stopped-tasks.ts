/** Which tasks stopped during a takeover although nobody had asked for that. */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import type { Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState, UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';

export type Workload = { readonly services: readonly Service[]; readonly tasks: readonly Task[] };

const { UPDATING, ROLLBACK_STARTED } = UpdateStatusUpdateState;

export const isRunningReplica = ({ status, desiredState }: Task): boolean =>
  status.state === TaskState.RUNNING && desiredState <= TaskState.RUNNING;

/** Whether the service was still replacing or removing tasks because of an earlier request. */
function wasChanging({ spec, updateStatus }: Service, running: number): boolean {
  if (updateStatus?.state === UPDATING || updateStatus?.state === ROLLBACK_STARTED) return true;
  return spec.mode?.case === 'replicated' && running > spec.mode.value.replicas;
}

/**
 * The tasks that ran before and no longer do, in their latest known state. Tasks that completed are
 * left out, and so are those of services that a client updated, scaled or removed meanwhile, unless
 * they failed or were rejected.
 */
export function stoppedTasks(before: Workload, after: Workload): readonly Task[] {
  const tasks = new Map(after.tasks.map((task) => [task.id, task]));
  const versions = new Map(after.services.map(({ id, specVersion }) => [id, specVersion]));
  const ran = Map.groupBy(before.tasks.filter(isRunningReplica), ({ serviceId }) => serviceId);
  return before.services.flatMap((service) => {
    if (!versions.has(service.id)) return [];
    const own = ran.get(service.id) ?? [];
    const isChanged =
      !deepEqual(service.specVersion, versions.get(service.id)) || wasChanging(service, own.length);
    return own.flatMap((old) => {
      const task = tasks.get(old.id);
      if (task === undefined) return isChanged ? [] : [old];
      const { state } = task.status;
      if (state === TaskState.FAILED || state === TaskState.REJECTED) return [task];
      const isAskedFor = isChanged || task.desiredState === TaskState.REMOVE;
      return isRunningReplica(task) || state === TaskState.COMPLETE || isAskedFor ? [] : [task];
    });
  });
}
