/**
 * Names the anonymous volumes that a task may keep, because `docker volume prune` deletes those that the engine has
 * named (ANON14). The engine does not remove them with their container, so their labels say whose they are.
 */
import { randomBytes } from 'node:crypto';
import type Docker from 'dockerode';
import { call, callOptional } from '../../../../../shared/host/docker/calls.ts';
import { imageReference } from '../../../../../shared/host/docker/images.ts';
import {
  isKnownUnwritten,
  removeUnlessMounted,
} from '../../../../../shared/host/docker/written-volumes.ts';
import type { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { dataKindOf } from '../../../../../shared/model/data/data.ts';
import { ANONYMOUS } from '../../../../../shared/model/data/node-data.ts';
import { TASK_ID_LABEL } from '../../../../../shared/model/names.ts';
import { STACK_LABEL } from '../../../../../shared/model/stack-names.ts';
import { cleanPath } from '../../../../../shared/model/tasks/docker-socket.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../../shared/wire/gen/specs.ts';
import { Mount, MountType } from '../../../../../shared/wire/gen/types.ts';
import type { TaskFile } from '../../task-files.ts';
import { targetOf } from '../file-mounts.ts';
import { NODE_ID_LABEL } from '../settings.ts';
import { keepsVolumeAt, mayKeepVolumes } from './anonymous-volumes.ts';

type NewContainer = {
  readonly task: Task;
  readonly spec: ContainerSpec;
  readonly files: readonly TaskFile[];
};

/** @throws EngineError with status 404 if the engine lacks the image */
export async function withGeneratedNames(
  docker: Docker,
  { task, spec, files }: NewContainer,
  cancellation: Cancellation,
): Promise<ContainerSpec> {
  if (!mayKeepVolumes(task)) return spec;
  const targets = [...spec.mounts.map(({ target }) => target), ...files.map(targetOf)];
  const mounted = new Set(targets.map((target) => cleanPath(target)));
  const ofImage = (await volumePathsOf(docker, spec.image, cancellation))
    .filter((target) => !mounted.has(target) && keepsVolumeAt(task, target))
    .map((target) => Mount.create({ type: MountType.VOLUME, target }));
  return { ...spec, mounts: [...spec.mounts, ...ofImage].map((mount) => withName(mount, task)) };
}

/** The engine accepts a relative path from an image, but not in a mount. */
async function volumePathsOf(
  docker: Docker,
  image: string,
  cancellation: Cancellation,
): Promise<readonly string[]> {
  const found: { readonly Config?: { readonly Volumes?: object | null } | null } = await call(
    () => docker.getImage(imageReference(image)).inspect(),
    cancellation,
  );
  const paths = Object.keys(found.Config?.Volumes ?? {}).filter((path) => path.startsWith('/'));
  return [...new Set(paths.map((path) => cleanPath(path)))];
}

/** The name is random, so that a repeated creation does not get a volume that was filled only in part. */
function withName(mount: Mount, task: Task): Mount {
  const { target, readonly, volumeOptions } = mount;
  if (dataKindOf(mount) !== 'anonymous' || readonly || !keepsVolumeAt(task, cleanPath(target)))
    return mount;
  const stack = task.serviceAnnotations.labels[STACK_LABEL];
  const owner = {
    [NODE_ID_LABEL]: task.nodeId,
    [TASK_ID_LABEL]: task.id,
    ...(stack !== undefined && { [STACK_LABEL]: stack }),
  };
  return Mount.create({
    ...mount,
    source: randomBytes(32).toString('hex'),
    volumeOptions: { ...volumeOptions, labels: { ...volumeOptions?.labels, ...owner } },
  });
}

/** The volumes without data that have lost their container, as in a crash or a failed creation. Of one task or of all. */
export async function orphanedVolumes(
  docker: Docker,
  nodeId: string,
  taskId?: string,
): Promise<readonly Docker.VolumeInspectInfo[]> {
  const ofTask = taskId === undefined ? TASK_ID_LABEL : `${TASK_ID_LABEL}=${taskId}`;
  const filters = { dangling: ['true'], label: [`${NODE_ID_LABEL}=${nodeId}`, ofTask] };
  const listed = await callOptional(() => docker.listVolumes({ filters }));
  const orphaned: Docker.VolumeInspectInfo[] = [];
  for (const volume of listed?.Volumes ?? []) {
    // The directory of a volume with a device is empty while no container mounts it.
    const isPlain = volume.Driver === 'local' && volume.Options?.['device'] === undefined;
    if (isPlain && ANONYMOUS.test(volume.Name) && (await isKnownUnwritten(volume.Mountpoint)))
      orphaned.push(volume);
  }
  return orphaned;
}

export async function removeOrphanedVolumes(
  docker: Docker,
  nodeId: string,
  taskId: string,
): Promise<void> {
  for (const { Name } of await orphanedVolumes(docker, nodeId, taskId))
    await removeUnlessMounted(docker, Name);
}
