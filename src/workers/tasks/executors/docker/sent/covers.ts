/**
 * Hides `.skein-sent` from a service's container behind an empty tmpfs (SENT35). The directory has to be in the volume,
 * so that moves, copies and backups include it. Only a volume that has the directory gets the tmpfs, because Docker
 * would create a missing mount point, and programs such as initdb need an empty volume.
 */
import { lstat, stat } from 'node:fs/promises';
import { join, posix } from 'node:path';
import type Docker from 'dockerode';
import { call } from '../../../../../shared/host/docker/calls.ts';
import { ifExists } from '../../../../../shared/host/files.ts';
import type { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { isVolume } from '../../../../../shared/model/data/data.ts';
import { localDataOf } from '../../../../../shared/model/data/pool.ts';
import {
  mayReceiveFiles,
  type Owner,
  STATE_DIRECTORY,
} from '../../../../../shared/model/data/sent-archives.ts';
import { isRun } from '../../../../../shared/model/services/runs.ts';
import { cleanPath } from '../../../../../shared/model/tasks/docker-socket.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../../shared/wire/gen/specs.ts';
import type { Mount } from '../../../../../shared/wire/gen/types.ts';
import { coverContainer, coverOptions, type Exposed, showsTop } from './live-covers.ts';
import { baseOf, canUnpack } from './task-archives.ts';

/** The options of each tmpfs, by its path in the container. */
export type Covers = Readonly<Record<string, string>>;

/** The mounts that show the top of a directory's volume, which a service of any stack can name. A run may read the kept files. */
export const coverableMounts = (task: Task, { mounts }: ContainerSpec): readonly Mount[] =>
  isRun(task.serviceAnnotations)
    ? []
    : mounts.filter(
        (mount) =>
          isVolume(mount) &&
          mayReceiveFiles(mount.source) &&
          showsTop(mount.volumeOptions?.subpath),
      );

/** A `.skein-sent` over which the engine mounts nothing. `path` is the container's, and `owner` has its IDs. */
type Uncovered = Exposed & {
  readonly volume: string;
  readonly path: string;
  readonly owner: Owner;
};

async function* uncovered(
  docker: Docker,
  mounts: readonly Mount[],
  container: Docker.ContainerInspectInfo,
  cancellation: Cancellation,
): AsyncGenerator<Uncovered> {
  const { Mounts, HostConfig } = container;
  const taken = [...Mounts.map((each) => each.Destination), ...Object.keys(HostConfig.Tmpfs ?? {})];
  for (const { source, target } of mounts) {
    const path = posix.join(cleanPath(target), STATE_DIRECTORY);
    if (taken.some((each) => cleanPath(each) === path)) continue;
    const volume = await call(() => docker.getVolume(source).inspect(), cancellation);
    const data = localDataOf(volume);
    if (data === undefined || !(await canUnpack(join(volume.Mountpoint, '../../..')))) continue;
    const state = await ifExists(lstat(join(data.path, STATE_DIRECTORY)));
    if (state?.isDirectory() !== true) continue;
    const base = baseOf(volume.Mountpoint, container);
    const [uid, gid] = [Math.max(0, state.uid - base.uid), Math.max(0, state.gid - base.gid)];
    yield { volume: source, path, owner: { uid, gid }, top: await stat(data.path), state };
  }
}

/** The covers that the container needs and lacks. */
export async function missingCovers(
  docker: Docker,
  mounts: readonly Mount[],
  container: Docker.ContainerInspectInfo,
  cancellation: Cancellation,
): Promise<Covers> {
  const lacking = await Array.fromAsync(uncovered(docker, mounts, container, cancellation));
  return Object.fromEntries(lacking.map(({ path, owner }) => [path, coverOptions(owner)]));
}

/** Mounts the covers that a container has lost because `docker restart` gave it a new mount namespace. */
export async function restoreCovers(
  docker: Docker,
  mounts: readonly Mount[],
  container: Docker.ContainerInspectInfo,
  cancellation: Cancellation,
): Promise<void> {
  for await (const exposed of uncovered(docker, mounts, container, cancellation))
    await coverContainer(docker, container, exposed.volume, exposed);
}
