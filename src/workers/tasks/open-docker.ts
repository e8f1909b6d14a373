/** The parts that only a node with a Docker Engine loads. They take longer to load than the rest of the thread. */
import assert from 'node:assert/strict';
import { engineClient } from '../../shared/host/docker/client.ts';
import { type TaskThreadData, threadOf } from '../../shared/lanes/tasks.ts';
import { dockerExecutor, SOCKET_DEFAULT } from './executors/docker/executor.ts';
import { Fences } from './executors/docker/volumes/fences.ts';
import { VolumeKeeper } from './executors/docker/volumes/volume-keeper.ts';

export function openDocker({ executor, nodeId, threads }: TaskThreadData, index: number) {
  assert(executor.kind === 'docker', 'only the docker executor has an engine');
  const { socketPath = SOCKET_DEFAULT, markersDir } = executor;
  const isOwn = (taskId: string): boolean => threadOf(taskId, threads) === index;
  return {
    dockerExecutor,
    fences: new Fences(engineClient({ socketPath }), nodeId, isOwn),
    openVolumeKeeper: (onChange: () => void): VolumeKeeper =>
      new VolumeKeeper(engineClient({ socketPath }), markersDir, onChange),
  };
}
