/**
 * Hides `.skein-sent` from a service's container behind an empty tmpfs (SENT35). The directory has to be in the volume,
 * so that moves, copies and backups include it. Only a volume that has the directory gets the tmpfs, because Docker
 * would create a missing mount point, and programs such as initdb need an empty volume.
 */
import { lstat } from 'node:fs/promises';
import { join, posix } from 'node:path';
import type Docker from 'dockerode';
import { call } from '../../../../../shared/host/docker/calls.ts';
import { ifExists } from '../../../../../shared/host/files.ts';
import type { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { isVolume } from '../../../../../shared/model/data/data.ts';
import { localDataOf } from '../../../../../shared/model/data/pool.ts';
import {
  mayReceiveFiles,
  STATE_DIRECTORY,
} from '../../../../../shared/model/data/sent-archives.ts';
import { cleanPath } from '../../../../../shared/model/tasks/docker-socket.ts';
import type { ContainerSpec } from '../../../../../shared/wire/gen/specs.ts';
import type { Mount } from '../../../../../shared/wire/gen/types.ts';
import { coverOptions, showsTop } from './live-covers.ts';
import { baseOf, canUnpack } from './task-archives.ts';

/** The options of each tmpfs, by its path in the container. */
export type Covers = Readonly<Record<string, string>>;

/** The mounts that show the top of a directory's volume. A service of any stack can mount it by its name. */
export const coverableMounts = ({ mounts }: ContainerSpec): readonly Mount[] =>
  mounts.filter(
    (mount) =>
      isVolume(mount) && mayReceiveFiles(mount.source) && showsTop(mount.volumeOptions?.subpath),
  );

/** The covers that the container needs and lacks. */
export async function missingCovers(
  docker: Docker,
  mounts: readonly Mount[],
  container: Docker.ContainerInspectInfo,
  cancellation: Cancellation,
): Promise<Covers> {
  const { Mounts, HostConfig } = container;
  const taken = [...Mounts.map((each) => each.Destination), ...Object.keys(HostConfig.Tmpfs ?? {})];
  const covers: Record<string, string> = {};
  for (const { source, target } of mounts) {
    const path = posix.join(cleanPath(target), STATE_DIRECTORY);
    if (taken.some((each) => cleanPath(each) === path)) continue;
    const volume = await call(() => docker.getVolume(source).inspect(), cancellation);
    const data = localDataOf(volume);
    if (data === undefined || !(await canUnpack(join(volume.Mountpoint, '../../..')))) continue;
    const stats = await ifExists(lstat(join(data.path, STATE_DIRECTORY)));
    if (stats?.isDirectory() !== true) continue;
    const base = baseOf(volume.Mountpoint, container);
    const [uid, gid] = [Math.max(0, stats.uid - base.uid), Math.max(0, stats.gid - base.gid)];
    covers[path] = coverOptions({ uid, gid });
  }
  return covers;
}
