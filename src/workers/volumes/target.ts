/** The directory that a job fills, in the pool or outside it as the leader has decided (VND40). */
import { readdir } from 'node:fs/promises';
import type { JobVolume } from '../../shared/wire/gen/volume_jobs.ts';
import { VolumeStorage } from '../../shared/wire/gen/volume_records.ts';
import { Directory, directoryName, discard } from './directories.ts';
import type { VolumeEngine } from './engine.ts';
import { run } from './programs.ts';
import { NO_SPACE, whileSpaceLasts } from './space.ts';
import { requireSwappable } from './swap.ts';

export async function openTarget(
  engine: VolumeEngine,
  { name, directory, asideDirectory, storage }: JobVolume,
): Promise<Directory> {
  // A swap could not replace a volume with driver options, and would find that out too late.
  const volume = await engine.find(name);
  const existing = await engine.find(directoryName(name, directory));
  const isPooled =
    storage === VolumeStorage.UNCHANGED
      ? (existing ?? volume)?.isPooled === true
      : storage === VolumeStorage.POOL;
  if (asideDirectory !== '') await requireSwappable(engine, name, isPooled);
  if (existing !== undefined && existing.isPooled !== isPooled)
    await discard(engine, name, directory);
  return Directory.open(engine, name, directory, isPooled ? 'pool' : 'docker');
}

/**
 * Fills an empty directory from the node's older data, so that the pass sends only the differences (VND60).
 * The pass compares every file, and so sends whatever could not be copied here.
 */
export async function seed(
  engine: VolumeEngine,
  { name, seedDirectory }: JobVolume,
  directory: Directory,
  signal: AbortSignal,
): Promise<void> {
  const { path } = directory;
  const older = seedDirectory && (await Directory.find(engine, name, seedDirectory));
  if (!older || (await readdir(path)).length > 0) return;
  await directory.setState({});
  const args = ['-a', '--reflink=auto', `${older.path}/.`, path];
  await whileSpaceLasts({ path, undo: () => directory.clear() }, signal, (limited) =>
    run('cp', args, { signal: limited, lowPriority: true }),
  ).catch((error: unknown) => {
    // The older data may be larger than the volume is now.
    if (!(error instanceof Error && error.message === NO_SPACE)) throw error;
  });
}
