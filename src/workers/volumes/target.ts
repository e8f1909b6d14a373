/** The directory that a job fills, in the pool or outside it as the leader has decided (VND40). */
import type { JobVolume } from '../../shared/wire/gen/volume_jobs.ts';
import { VolumeStorage } from '../../shared/wire/gen/volume_records.ts';
import { Directory, directoryName, discard } from './directories.ts';
import type { VolumeEngine } from './engine.ts';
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
