/** Removes the containers of ended tasks, which keep a volume from being deleted. */
import { setTimeout as sleep } from 'node:timers/promises';
import type Docker from 'dockerode';
import { TASK_ID_LABEL } from '../../model/names.ts';
import { TemporaryError } from '../tasks/errors.ts';
import { call, ignoring } from './calls.ts';
import { removeOwnUnwritten, writtenAmong } from './written-volumes.ts';

const RETRY_MS = 200;

/** The executor may be removing the same containers. This waits for it, until `abortSignal` aborts. */
export async function removeEndedTasks(
  docker: Docker,
  volume: string,
  abortSignal: AbortSignal,
  status = ['exited', 'dead', 'removing'],
): Promise<void> {
  const filters = { volume: [volume], status, label: [TASK_ID_LABEL] };
  const ended = await call(() => docker.listContainers({ all: true, filters, abortSignal }));
  for (const { Id, Labels, Mounts } of ended) {
    const withVolumes = (await writtenAmong(docker, Mounts)).length === 0;
    await remove(docker.getContainer(Id), withVolumes, abortSignal);
    await removeOwnUnwritten(docker, { Labels, Mounts });
  }
}

async function remove(
  container: Docker.Container,
  withVolumes: boolean,
  abortSignal: AbortSignal,
): Promise<void> {
  for (;;) {
    try {
      const removal = call(() => container.remove({ v: withVolumes }));
      await ignoring([404, 409], removal);
      return;
    } catch (error) {
      if (!(error instanceof TemporaryError) || abortSignal.aborted) throw error;
    }
    await sleep(RETRY_MS);
  }
}
