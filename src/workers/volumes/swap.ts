/** Replaces a volume's data and sets data aside, by renaming. Both can be repeated after a crash at any point. */
import { mkdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ifExists, syncDirectory, writeFileAtomic } from '../../shared/host/files.ts';
import { MARKER_FILE, markerText } from '../../shared/model/volume-marker.ts';
import { readMarker } from '../../shared/host/docker/volume-files.ts';
import { Directory, directoryName } from './directories.ts';
import type { EngineVolume, VolumeEngine } from './engine.ts';
import { isEmpty } from './files.ts';
import { markNow, survey } from './survey.ts';
import type { VolumeRef } from './tools.ts';

const WRITERS_POLL_MS = 500;

const inodeOf = async (path: string): Promise<string | undefined> =>
  (await ifExists(stat(path, { bigint: true })))?.ino.toString();

async function renameDurably(from: string, to: string): Promise<void> {
  await rename(from, to);
  await Promise.all([from, to].map((path) => syncDirectory(dirname(path))));
}

/** The rename fails rather than replace a directory that has anything in it. */
async function moveAside(
  engine: VolumeEngine,
  name: string,
  { path, labels }: EngineVolume,
  id: string,
): Promise<void> {
  if (await isEmpty(path)) return;
  const aside = await Directory.open(engine, name, id);
  if (await isEmpty(aside.path)) await aside.setState({ completedBy: 'set-aside', labels });
  await renameDurably(path, aside.path);
}

/** Undefined if nothing was set aside. */
async function asideBytes(
  engine: VolumeEngine,
  name: string,
  id: string,
  signal: AbortSignal,
): Promise<number | undefined> {
  const aside = await Directory.find(engine, name, id);
  return aside && (await survey(aside.path, markNow(), [], signal)).bytes;
}

export type Swap = VolumeRef & { readonly directory: string; readonly asideDirectory: string };

/** Makes a complete directory the volume's data. Returns the size of the data that it has set aside. */
export async function swap(
  engine: VolumeEngine,
  order: Swap,
  signal: AbortSignal,
): Promise<number | undefined> {
  const { name, recordId, epoch, directory, asideDirectory } = order;
  const found = await engine.find(name);
  const marker = found && (await readMarker(found.path));
  if (marker?.record !== recordId || marker.epoch < epoch) await replaceData(engine, order);
  await engine.remove(directoryName(name, directory));
  return asideBytes(engine, name, asideDirectory, signal);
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
  const inode = state.inode ?? (await inodeOf(copy.path));
  if (state.inode === undefined) await copy.setState({ ...state, inode });
  const volume = await engine.create(name, state.labels ?? {});
  if (inode === undefined || (await inodeOf(volume.path)) !== inode) {
    if (inode === undefined || (await inodeOf(copy.path)) !== inode) {
      throw new Error(`the data in volume ${copy.name} is missing`);
    }
    await moveAside(engine, name, volume, asideDirectory);
    await renameDurably(copy.path, volume.path);
  }
  await mkdir(copy.path, { recursive: true });
  // A running container keeps the old directory. Its service replaces it.
  const tasks = (await engine.users([name])).filter(({ isTask }) => isTask);
  await Promise.all(tasks.map(({ id }) => engine.stop(id)));
  await writeFileAtomic(join(dirname(volume.path), MARKER_FILE), markerText({ record, epoch }), {
    mode: 0o644,
  });
}

/** On a former home: moves the volume's data to the directory. Returns its size. */
export async function setAside(
  engine: VolumeEngine,
  { name, recordId, epoch, directory }: VolumeRef & { readonly directory: string },
  signal: AbortSignal,
): Promise<number | undefined> {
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
    await mkdir(volume.path, { recursive: true });
    await rm(join(dirname(volume.path), MARKER_FILE), { force: true });
    // If another container refers to the volume, it stays, empty.
    await engine.remove(name);
    break;
  }
  return asideBytes(engine, name, directory, signal);
}
