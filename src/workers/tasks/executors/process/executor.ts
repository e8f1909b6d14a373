/** Runs tasks as child processes of the worker, for hosts without Docker Engine. */
import { mkdirSync, readdirSync } from 'node:fs';
import { availableParallelism, hostname, machine, platform, totalmem } from 'node:os';
import { join } from 'node:path';
import { expandContainerSpec, templateContext } from '../../../../shared/model/tasks/templates.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import { NodeDescription } from '../../../../shared/wire/gen/types.ts';
import type { Dependencies } from '../../core/dependencies.ts';
import { FatalError } from '../../../../shared/host/tasks/errors.ts';
import type { ExecutorLog } from '../../../../shared/host/tasks/output.ts';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import type { Controller, Executor, ExecutorNode } from '../executor.ts';
import { machineId } from '../machine.ts';
import { TaskFiles } from '../task-files.ts';
import { ControlGroups } from './control-groups.ts';
import { clearAway, ProcessController, type ProcessParts } from './controller.ts';
import { TaskPorts } from './ports.ts';
import { checkSpec } from './spec-check.ts';
import { ProcessWatcher } from './watcher.ts';

export type ProcessOptions = {
  /** Where tasks keep their records, logs and working directories. */
  readonly stateDir: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Where secrets are stored. Default: the first writable tmpfs, or else the temporary directory. */
  readonly filesBase?: string;
};

export function processExecutor(
  node: ExecutorNode,
  options: ProcessOptions,
  log: ExecutorLog,
): Executor {
  const directory = join(options.stateDir, 'tasks');
  mkdirSync(directory, { recursive: true, mode: 0o711 });
  const files = new TaskFiles(node.nodeId, options.filesBase);
  if (!files.inMemory) {
    log.warn(
      { directory: files.directory },
      'no in-memory file system is available; secrets are stored on disk',
    );
  }
  const groups = new ControlGroups(node.nodeId);
  if (groups.version === undefined) {
    log.warn({}, 'cannot create cgroups; resource limits of tasks are not enforced');
  }
  const watcher = new ProcessWatcher();
  return new ProcessExecutor(options, {
    node,
    directory,
    groups,
    files,
    watcher,
    ports: new TaskPorts(),
    log,
  });
}

/** Identifies the host whose ports the tasks use. Without a machine ID, each worker counts as its own host. */
function hostPlugin(): { type: string; name: string }[] {
  const name = machineId();
  return name === undefined ? [] : [{ type: FACTS.host, name }];
}

class ProcessExecutor implements Executor {
  readonly runtime = 'process';
  readonly #options: ProcessOptions;
  readonly #parts: ProcessParts;

  constructor(options: ProcessOptions, parts: ProcessParts) {
    this.#options = options;
    this.#parts = parts;
  }

  describe(): Promise<NodeDescription> {
    const description = NodeDescription.create({
      hostname: this.#parts.node.hostname || hostname(),
      platform: { architecture: machine(), os: platform() },
      resources: { nanoCpus: availableParallelism() * 1e9, memoryBytes: totalmem() },
      engine: {
        engineVersion: 'process',
        labels: { ...this.#options.labels },
        plugins: [
          { type: 'Network', name: 'host' },
          ...hostPlugin(),
          { type: FACTS.runtime, name: 'process' },
        ],
      },
    });
    return Promise.resolve(description);
  }

  controller(task: Task, dependencies: Dependencies): Controller {
    const { runtime } = task.spec;
    if (runtime?.case !== 'container') throw new FatalError('exec: unsupported runtime');
    const node = {
      hostname: this.#parts.node.hostname || hostname(),
      platform: { architecture: machine(), os: platform() },
    };
    const context = templateContext(task, node);
    const spec = expandContainerSpec(runtime.value, context);
    checkSpec(task, spec);
    return new ProcessController(this.#parts, task, { ...dependencies, context, spec });
  }

  leftovers(): Promise<readonly string[]> {
    const { directory, files, groups } = this.#parts;
    const ids = [...readdirSync(directory), ...files.taskIds(), ...groups.taskIds()];
    return Promise.resolve([...new Set(ids)]);
  }

  async discard(taskId: string): Promise<void> {
    await clearAway(this.#parts, taskId);
  }

  close(): Promise<void> {
    this.#parts.watcher.close();
    return Promise.resolve();
  }
}
