/** Replaces a volume's data and sets data aside, by renaming. Both can be repeated after a crash at any point. */
import { rename, rm, rmdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ifExists, isEmpty, syncDirectory, writeFileAtomic } from '../../shared/host/files.ts';
import { showSubvolume } from '../../shared/host/pool/btrfs.ts';
import { fillWithFile } from '../../shared/host/docker/file-volumes.ts';
import { lastingLabels } from '../../shared/host/docker/written-volumes.ts';
import { MARKER_FILE, markerText } from '../../shared/model/data/volume-marker.ts';
import { readMarker } from '../../shared/host/docker/volume-files.ts';
import { timestampOf } from '../../shared/model/time.ts';
import type { FilledDirectory } from '../../shared/wire/gen/volume_jobs.ts';
import { Directory, directoryName, ensureData } from './directories.ts';
import type { EngineVolume, Labels, VolumeEngine } from './engine.ts';
import { markNow, survey } from './survey.ts';
import type { VolumeRef } from './tools.ts';

const WRITERS_POLL_MS = 500;

type Data = Pick<EngineVolume, 'path' | 'isPooled'>;

/** It stays the same when the directory is renamed. All subvolumes have the same inode. */
const identityOf = async ({ path, isPooled }: Data): Promise<string | undefined> =>
  isPooled
    ? (await showSubvolume(path))?.uuid
    : (await ifExists(stat(path, { bigint: true })))?.ino.toString();

/** Fails rather than replace a directory that has anything in it. */
async function renameDurably(from: string, { path: to, isPooled }: Data): Promise<void> {
  // A rename cannot replace a subvolume, even an empty one.
  if (isPooled) await ifExists(rmdir(to));
  await rename(from, to);
  await Promise.all([from, to].map((path) => syncDirectory(dirname(path))));
}

/** The data stays on its side: in the pool, or in Docker's directory. */
async function moveAside(
  engine: VolumeEngine,
  name: string,
  { path, isPooled, labels }: EngineVolume,
  id: string,
): Promise<void> {
  await fillWithFile(name, path);
  if (await isEmpty(path)) return;
  const aside = await Directory.open(engine, name, id, isPooled ? 'pool' : 'docker');
  if (await isEmpty(aside.path)) await aside.setState({ completedBy: 'set-aside', labels });
  await renameDurably(path, aside);
}

export type Displaced = Omit<FilledDirectory, 'recordId'>;

/** Undefined if nothing was set aside. */
async function displacedTo(
  engine: VolumeEngine,
  name: string,
  id: string,
  signal: AbortSignal,
): Promise<Displaced | undefined> {
  const aside = await Directory.find(engine, name, id);
  if (aside === undefined) return undefined;
  const { bytes, writtenMs } = await survey(aside.path, markNow(), [], signal);
  return { bytes, dataAt: writtenMs === 0 ? undefined : timestampOf(writtenMs) };
}

export type Swap = VolumeRef & { readonly directory: string; readonly asideDirectory: string };

/** Makes a complete directory the volume's data. Describes the data that it has set aside. */
export async function swap(
  engine: VolumeEngine,
  order: Swap,
  signal: AbortSignal,
): Promise<Displaced | undefined> {
  const { name, recordId, epoch, directory, asideDirectory } = order;
  const found = await engine.find(name);
  const marker = found && (await readMarker(found.path));
  if (marker?.record !== recordId || marker.epoch < epoch) await replaceData(engine, order);
  await engine.remove(directoryName(name, directory));
  return displacedTo(engine, name, asideDirectory, signal);
}

async function replaceData(engine: VolumeEngine, order: Swap): Promise<void> {
  const { name, recordId: record, epoch, directory, asideDirectory } = order;
  const copy = await Directory.find(engine, name, directory);
  const state = await copy?.state();
  if (copy === undefined || state?.completedBy === undefined) {
    throw new Error(
      `the copy in volume ${directoryName(name, directory)} is missing or incomplete`,
    );
  }
  const inode = state.inode ?? (await identityOf(copy));
  if (state.inode === undefined) await copy.setState({ ...state, inode });
  let volume = await engine.find(name);
  if (inode === undefined || volume === undefined || (await identityOf(volume)) !== inode) {
    if (inode === undefined || (await identityOf(copy)) !== inode) {
      throw new Error(`the data in volume ${copy.name} is missing`);
    }
    await requireSwappable(engine, name, copy.isPooled);
    volume = await volumeBeside(engine, order, copy, state.labels ?? {});
    await moveAside(engine, name, volume, asideDirectory);
    await renameDurably(copy.path, volume);
  }
  await ensureData(engine, copy.name, copy);
  await stopTasks(engine, name);
  await writeFileAtomic(join(dirname(volume.path), MARKER_FILE), markerText({ record, epoch }), {
    mode: 0o644,
  });
}

/** A running container keeps the old directory. Its service replaces it. */
async function stopTasks(engine: VolumeEngine, name: string): Promise<void> {
  const tasks = (await engine.users([name])).filter(({ isTask }) => isTask);
  await Promise.all(tasks.map(({ id }) => engine.stop(id)));
}

/**
 * Docker cannot change the options of a volume to which any container refers. And while one runs on a volume in
 * the pool, Docker gives each new container the directory that the first has mounted.
 * @throws if such a container is not a task, or the volume has another driver or driver options
 */
export async function requireSwappable(
  engine: VolumeEngine,
  name: string,
  toPool: boolean,
): Promise<void> {
  const volume = await engine.find(name);
  if (volume === undefined) return;
  if (volume.isPooled !== toPool) {
    const [holder] = await engine.holders(name);
    if (holder === undefined) return;
    throw new Error(
      `container ${holder} refers to volume ${name}, so the volume cannot ${toPool ? 'enter' : 'leave'} the pool; remove the container`,
    );
  }
  const user = toPool ? (await engine.users([name])).find(({ isTask }) => !isTask) : undefined;
  if (user !== undefined) throw new Error(`container ${user.name} uses volume ${name}; stop it`);
}

/** The volume, on the copy's side. One on the other side is created again, after its data is set aside. */
async function volumeBeside(
  engine: VolumeEngine,
  { name, asideDirectory }: Swap,
  { isPooled }: Directory,
  labels: Labels,
): Promise<EngineVolume> {
  const old = await engine.find(name);
  if (old !== undefined && old.isPooled !== isPooled) {
    await stopTasks(engine, name);
    await moveAside(engine, name, old, asideDirectory);
    // Without its directory no container can start on it, so the removal deletes no data.
    await ifExists(rmdir(old.path));
    await engine.removeUnstarted(name);
    await engine.remove(name);
  }
  const volume = await engine.create(name, lastingLabels(labels), isPooled ? 'pool' : 'docker');
  if (volume.isPooled !== isPooled) throw new Error(`a container uses volume ${name}`);
  return volume;
}

/** On a former home: moves the volume's data to the directory, and describes it. */
export async function setAside(
  engine: VolumeEngine,
  { name, recordId, epoch, directory }: VolumeRef & { readonly directory: string },
  signal: AbortSignal,
): Promise<Displaced | undefined> {
  for (;;) {
    signal.throwIfAborted();
    const volume = await engine.find(name);
    if (volume === undefined) break;
    const marker = await readMarker(volume.path);
    if (marker !== undefined && (marker.record !== recordId || marker.epoch >= epoch)) break;
    if ((await engine.users([name])).some(({ writes }) => writes)) {
      await sleep(WRITERS_POLL_MS, undefined, { signal });
      continue;
    }
    await moveAside(engine, name, volume, directory);
    await ensureData(engine, name, volume);
    await rm(join(dirname(volume.path), MARKER_FILE), { force: true });
    // A task that was stopped before its start, as by a reboot, has left a container.
    await engine.removeUnstarted(name);
    // If another container refers to the volume, it stays, empty.
    await engine.remove(name);
    break;
  }
  return displacedTo(engine, name, directory, signal);
}
