/** Data that stays in the pool when `docker volume rm` removes its volume (POOL3). */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists, isEmpty } from '../files.ts';
import { deleteSubvolumes } from './btrfs.ts';
import { isVolumeName, type Pool } from './pool.ts';

/** The names of Docker's volumes in the pool. */
export type PooledNames = () => Promise<ReadonlySet<string>>;

/** Returns the directories that have such data. Those that a crash has left without data are deleted. */
export async function findOrphans(pool: Pool, pooled: PooledNames): Promise<readonly string[]> {
  const found: string[] = [];
  await eachOrphan(pool, pooled, async (name) => {
    if (await isEmpty(join(pool.volumesPath, name, '_data'))) await pool.deleteDirectory(name);
    else found.push(join(pool.volumesPath, name));
  });
  const removed = (await ifExists(readdir(pool.removedPath))) ?? [];
  return [...found, ...removed.map((name) => join(pool.removedPath, name))].toSorted();
}

/** Deletes those of the paths that still are such directories. */
export async function deleteOrphans(
  pool: Pool,
  pooled: PooledNames,
  paths: readonly string[],
): Promise<void> {
  await eachOrphan(pool, pooled, async (name) => {
    if (paths.includes(join(pool.volumesPath, name))) await pool.deleteDirectory(name);
  });
  for (const name of (await ifExists(readdir(pool.removedPath))) ?? []) {
    const path = join(pool.removedPath, name);
    if (!paths.includes(path)) continue;
    await deleteSubvolumes(path);
    await rm(path, { recursive: true, force: true });
  }
}

async function eachOrphan(
  pool: Pool,
  pooled: PooledNames,
  visit: (name: string) => Promise<void>,
): Promise<void> {
  const entries = await readdir(pool.volumesPath, { withFileTypes: true });
  if (entries.length === 0) return;
  const known = await pooled();
  for (const entry of entries) {
    const { name } = entry;
    if (known.has(name) || !entry.isDirectory() || !isVolumeName(name)) continue;
    // Another thread may be creating or removing it.
    await pool.exclusively(async () => {
      if (!(await pooled()).has(name)) await visit(name);
    });
  }
}
