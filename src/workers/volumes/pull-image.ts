/** Gets a task's image, and checks its bind mounts, before the task is stopped on its old node. */
import type Docker from 'dockerode';
import type { Task } from '../../shared/wire/gen/objects.ts';
import { Cancellation } from '../../shared/host/tasks/cancellation.ts';
import { EngineImages, imageReference } from '../../shared/host/docker/images.ts';
import { callOptional } from '../../shared/host/docker/calls.ts';
import type { AskForImageEndpoint } from '../../shared/host/docker/stored-images.ts';
import { checkBindMounts } from './check-mounts.ts';
import type { VolumeLog } from './tools.ts';

type PullParts = {
  readonly docker: Docker;
  readonly endpoint: AskForImageEndpoint;
  readonly log: VolumeLog;
};

/** @throws if the engine then lacks the image, or the source of a bind mount */
export async function pullImage(
  { docker, endpoint, log }: PullParts,
  task: Task,
  signal: AbortSignal,
): Promise<void> {
  const { runtime } = task.spec;
  if (runtime?.case !== 'container') return;
  const images = new EngineImages(docker, 'missing', {
    info: (fields, text) => log('info', text, fields),
    warn: (fields, text) => log('warn', text, fields),
  });
  images.endpoint = endpoint;
  const cancellation = new Cancellation();
  signal.throwIfAborted();
  signal.addEventListener('abort', () => cancellation.cancel(), { once: true });
  const problem = await images
    .ensure(task, runtime.value, cancellation)
    .finally(() => images.close());
  const { image } = runtime.value;
  if (await callOptional(() => docker.getImage(imageReference(image)).inspect()))
    return checkBindMounts(docker, task);
  throw new Error(`cannot pull image ${image}: ${problem ?? 'the node does not have it'}`);
}
