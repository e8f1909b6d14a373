/** Lists the containers that really run. */
import type Docker from 'dockerode';
import type { Cancellation } from '../tasks/cancellation.ts';
import { call, ignoring } from './calls.ts';

/**
 * The engine's list keeps a container that ended on a full disk as running, until the engine restarts.
 * Its inspection is correct. Paused containers are not inspected, because Docker 20.10 may hang on them.
 */
export async function listRunning(
  docker: Docker,
  options: Docker.ContainerListOptions,
  cancellation?: Cancellation,
): Promise<Docker.ContainerInfo[]> {
  const running: Docker.ContainerInfo[] = [];
  const { abortSignal } = options;
  const limit = abortSignal === undefined ? {} : { abortSignal };
  for (const listed of await call(() => docker.listContainers(options), cancellation)) {
    if (listed.State !== 'paused') {
      const container = docker.getContainer(listed.Id);
      const inspection = call(() => container.inspect(limit), cancellation);
      // A damaged container cannot be inspected, and may well run.
      const found = await ignoring([404, 500], inspection);
      if (found !== undefined && !found.State.Running) continue;
    }
    running.push(listed);
  }
  return running;
}
