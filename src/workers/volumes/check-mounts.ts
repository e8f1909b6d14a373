/** Checks a task's bind mounts on the node that it may move to. */
import type Docker from 'dockerode';
import { hostPathOf } from '../../shared/model/data/data.ts';
import { isSocketMount } from '../../shared/model/tasks/docker-socket.ts';
import type { Task } from '../../shared/wire/gen/objects.ts';
import { call, callOptional } from '../../shared/host/docker/calls.ts';
import { imageReference } from '../../shared/host/docker/images.ts';
import { Locks } from './locks.ts';

const CALL_TIMEOUT_MS = 60_000;

/** Several jobs may check one service, whose container has one name. */
const containers = new Locks();

/**
 * Only the engine knows which paths it has: this process may be in a container. It checks them when it
 * creates a container, which is never started. The engine must have the task's image.
 * @throws with the engine's reason
 */
export async function checkBindMounts(
  docker: Docker,
  task: Task,
  signal: AbortSignal,
): Promise<void> {
  const { runtime } = task.spec;
  if (runtime?.case !== 'container') return;
  const Mounts = runtime.value.mounts
    .filter((mount) => hostPathOf(mount) === mount.source && !isSocketMount(mount))
    // A template is expanded only for a task that has its node.
    .filter(({ source, bindOptions }) => !bindOptions?.createmountpoint && !source.includes('{{'))
    .map(({ source }, at) => ({ Type: 'bind' as const, Source: source, Target: `/check-${at}` }));
  if (Mounts.length === 0) return;
  const name = `skein-mount-check-${task.serviceId}`;
  using _ = await containers.take([name], signal);
  const abortSignal = AbortSignal.timeout(CALL_TIMEOUT_MS);
  const remove = (): Promise<unknown> =>
    callOptional(() => docker.getContainer(name).remove({ v: true, abortSignal }));
  // Of a check during which the node was stopped.
  await remove();
  await call(() =>
    docker.createContainer({
      name,
      Image: imageReference(runtime.value.image),
      Entrypoint: ['never-started'],
      HostConfig: { Mounts, NetworkMode: 'none' },
      abortSignal,
    }),
  );
  await remove();
}
