/** Finds out whether a container has written to an anonymous volume, which then outlives it (ANON6). */
import { lstat, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import type Docker from 'dockerode';
import { ANONYMOUS, WRITTEN_FILE } from '../../model/data/node-data.ts';
import { MARKER_FILE } from '../../model/data/volume-marker.ts';
import { TASK_ID_LABEL } from '../../model/names.ts';
import { call, callOptional, ignoring } from './calls.ts';
import { isFileError, walk } from './volume-files.ts';

export type ContainerMount = {
  readonly Type: string;
  readonly Name?: string | undefined;
  readonly Source: string;
  readonly Destination: string;
  readonly RW: boolean;
};

/** False also if this user may not look, or the engine has another view of the file system. */
export async function isVisible(path: string): Promise<boolean> {
  try {
    await lstat(path);
    return true;
  } catch (error) {
    if (isFileError(error) && (error.code === 'ENOENT' || error.code === 'EACCES')) return false;
    throw error;
  }
}

/** A volume that a move has brought has only the marker of its record. */
export const isMarkedWritten = async (dataPath: string): Promise<boolean> =>
  (await isVisible(join(dirname(dataPath), WRITTEN_FILE))) ||
  (await isVisible(join(dirname(dataPath), MARKER_FILE)));

export type StartedContainer = {
  readonly Mounts: readonly ContainerMount[];
  readonly State: { readonly StartedAt: string };
};

/**
 * The engine copies an image's files before the start, and keeps their times of modification. Directories do not
 * count, because many images only create them or change their owner.
 */
async function hasWrittenFile(
  mount: ContainerMount,
  { Mounts, State }: StartedContainer,
): Promise<boolean> {
  const { mtimeMs: createdMs } = await lstat(dirname(mount.Source));
  const startedMs = Date.parse(State.StartedAt);
  const mountPoints = new Set(Mounts.map(({ Destination }) => Destination));
  try {
    for await (const path of walk(mount.Source)) {
      if (mountPoints.has(join(mount.Destination, relative(mount.Source, path)))) continue;
      const file = await lstat(path);
      if (!file.isFile() && !file.isSymbolicLink()) continue;
      if (startedMs > 0 && file.ctimeMs > startedMs) return true;
      // From an earlier start. An image that was built with a fast clock has times after the copy.
      if (file.mtimeMs > createdMs && file.mtimeMs <= file.ctimeMs) return true;
    }
    return false;
  } catch (error) {
    // The container has deleted an entry during the walk, unless the whole volume is gone.
    if (isFileError(error) && error.code === 'ENOENT') return isVisible(mount.Source);
    throw error;
  }
}

/** Whether a container has written to the volume. If so, it is marked, and never examined again. */
export async function detectWrites(
  mount: ContainerMount,
  container: StartedContainer,
): Promise<boolean> {
  if (await isMarkedWritten(mount.Source)) return true;
  if (!(await isVisible(mount.Source)) || !(await hasWrittenFile(mount, container))) return false;
  await writeFile(join(dirname(mount.Source), WRITTEN_FILE), '', { flush: true });
  return true;
}

/** For a volume whose container is gone, and may have written to it unobserved. If it has, the volume is marked. */
export async function isKnownUnwritten(dataPath: string): Promise<boolean> {
  const mount = { Type: 'volume', Source: dataPath, Destination: '/', RW: true };
  const unknown = { Mounts: [], State: { StartedAt: '' } };
  return (await isVisible(dataPath)) && !(await detectWrites(mount, unknown));
}

/** The names of the anonymous volumes among these that must not be removed with their container. */
export async function writtenAmong(
  docker: Docker,
  mounts: readonly ContainerMount[],
): Promise<string[]> {
  const written: string[] = [];
  for (const { Name: name = '' } of mounts) {
    if (!ANONYMOUS.test(name)) continue;
    // A list of containers lacks the sources of anonymous volumes.
    const volume = await ignoring(
      [404],
      call(() => docker.getVolume(name).inspect()),
    );
    if (volume !== undefined && (await isMarkedWritten(volume.Mountpoint))) written.push(name);
  }
  return written;
}

export async function removeUnlessMounted(docker: Docker, name: string): Promise<void> {
  await ignoring(
    [404, 409],
    call(() => docker.getVolume(name).remove()),
  );
}

export type LabeledContainer = {
  readonly Labels: Readonly<Record<string, string>>;
  readonly Mounts: readonly ContainerMount[];
};

/** Removes the unwritten volumes that the worker had named for a removed container (ANON27). */
export async function removeOwnUnwritten(
  docker: Docker,
  { Labels, Mounts }: LabeledContainer,
): Promise<void> {
  for (const { Name: name = '' } of Mounts) {
    if (!ANONYMOUS.test(name)) continue;
    const volume = await callOptional(() => docker.getVolume(name).inspect());
    const isOwn = volume !== undefined && volume.Labels?.[TASK_ID_LABEL] === Labels[TASK_ID_LABEL];
    if (isOwn && !(await isMarkedWritten(volume.Mountpoint)))
      await removeUnlessMounted(docker, name);
  }
}

/** On the volumes that the engine has named. A plain prune deletes only these. */
export const PRUNABLE_LABEL = 'com.docker.volume.anonymous';

/** The labels for a copy of a volume, without those that let a prune or the end of a task remove it (ANON14). */
export const lastingLabels = (labels: Readonly<Record<string, string>>): Record<string, string> =>
  Object.fromEntries(
    Object.entries(labels).filter(([key]) => key !== PRUNABLE_LABEL && key !== TASK_ID_LABEL),
  );
