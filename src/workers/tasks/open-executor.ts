/** The executor that a worker was started with. */
import assert from 'node:assert/strict';
import { type TaskThreadData, threadOf } from '../../shared/lanes/tasks.ts';
import { engineClient } from '../../shared/host/docker/client.ts';
import { dockerExecutor, type DockerOptions, SOCKET_DEFAULT } from './executors/docker/executor.ts';
import { Fences } from './executors/docker/volumes/fences.ts';
import { VolumeKeeper } from './executors/docker/volumes/volume-keeper.ts';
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
  readonly endingAmong?: EndingAmong;
  readonly askForSocket?: AskForSocket;
  readonly askForImageEndpoint?: AskForImageEndpoint;
  readonly fences?: DockerOptions['fences'];
  readonly onRunning?: DockerOptions['onRunning'];
  readonly onMounts?: DockerOptions['onMounts'];
};

/** Only a Docker Engine has volumes, and only a node that has one asks for them. */
export function openVolumeKeeper({ executor }: TaskThreadData, onChange: () => void): VolumeKeeper {
  assert(executor.kind === 'docker', 'volume requests require the docker executor');
  const { socketPath = SOCKET_DEFAULT, markersDir } = executor;
  return new VolumeKeeper(engineClient({ socketPath }), markersDir, onChange);
}

export function openFences(
  { executor, nodeId, threads }: TaskThreadData,
  index: number,
): Fences | undefined {
  if (executor.kind !== 'docker') return undefined;
  const docker = engineClient({ socketPath: executor.socketPath ?? SOCKET_DEFAULT });
  return new Fences(docker, nodeId, (taskId) => threadOf(taskId, threads) === index);
}

export function openExecutor(data: TaskThreadData, parts: ExecutorParts): Executor {
  if (data.executor.isRemoved === true) {
    const files = new TaskFiles(data.nodeId);
    for (const taskId of files.taskIds()) files.wipe(taskId);
  }
  return refusing(chosenExecutor(data, parts), data.executor.refused ?? []);
}

function chosenExecutor(
  data: TaskThreadData,
  { clock, log, names, ...asks }: ExecutorParts,
): Executor {
  const node = {
    nodeId: data.nodeId,
    hostname: data.hostname,
    rebootedTaskIds: new Set(data.rebootedTaskIds),
  };
  const labels = Object.fromEntries(data.labels);
  const choice = data.executor;
  if (choice.kind === 'docker')
    return dockerExecutor(node, { ...choice, ...asks, labels }, log, names);
  if (choice.kind === 'process') return processExecutor(node, { ...choice, labels }, log);
  return simulatedExecutor(node, clock, { ...choice, labels });
}
