/** The executor that a worker was started with. */
import assert from 'node:assert/strict';
import type { TaskThreadData } from '../../shared/lanes/tasks.ts';
import type { dockerExecutor, DockerOptions } from './executors/docker/executor.ts';
import type { AskForImageEndpoint } from '../../shared/host/docker/stored-images.ts';
import type { ExecutorLog } from '../../shared/host/tasks/output.ts';
import type { AskForSocket, EndingAmong, Executor } from './executors/executor.ts';
import { processExecutor } from './executors/process/executor.ts';
import { refusing } from './executors/refusing.ts';
import { TaskFiles } from './executors/task-files.ts';
import type { Names } from './names.ts';
import { simulatedExecutor, type Clock } from './executors/simulated/executor.ts';

export type ExecutorParts = {
  readonly clock: Clock;
  readonly log: ExecutorLog;
  readonly names: Names;
  /** From `open-docker.ts`. */
  readonly dockerExecutor?: typeof dockerExecutor | undefined;
  readonly endingAmong?: EndingAmong;
  readonly askForSocket?: AskForSocket;
  readonly askForImageEndpoint?: AskForImageEndpoint;
  readonly fences?: DockerOptions['fences'];
  readonly onRunning?: DockerOptions['onRunning'];
  readonly onMounts?: DockerOptions['onMounts'];
};

export function openExecutor(data: TaskThreadData, parts: ExecutorParts): Executor {
  if (data.executor.isRemoved === true) {
    const files = new TaskFiles(data.nodeId);
    for (const taskId of files.taskIds()) files.wipe(taskId);
  }
  return refusing(chosenExecutor(data, parts), data.executor.refused ?? []);
}

function chosenExecutor(
  data: TaskThreadData,
  { clock, log, names, dockerExecutor: open, ...asks }: ExecutorParts,
): Executor {
  const node = {
    nodeId: data.nodeId,
    hostname: data.hostname,
    rebootedTaskIds: new Set(data.rebootedTaskIds),
  };
  const labels = Object.fromEntries(data.labels);
  const choice = data.executor;
  if (choice.kind === 'docker') {
    assert(open !== undefined, 'the docker executor must be loaded');
    return open(node, { ...choice, ...asks, labels }, log, names);
  }
  if (choice.kind === 'process') return processExecutor(node, { ...choice, labels }, log);
  return simulatedExecutor(node, clock, { ...choice, labels });
}
