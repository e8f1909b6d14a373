/** Watches how fast a pool in a file fills, and grows it ahead of its writers (POOL11). */
import { glob, readFile, statfs } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { FillRate } from './fill-rate.ts';
import { growIfNeeded, lackingBytes } from './growth.ts';
import type { Pool } from './pool.ts';
import { loopOf } from './setup.ts';

const CHECK_EVERY_MS = 250;
const RETRY_MS = 5000;

/** The kernel's counters of data that is not on the disk yet. `statfs` reports its space as free. */
async function pendingCounters(file: string): Promise<readonly string[]> {
  const loop = basename((await loopOf(file))?.device ?? 'none');
  const [device] = await Array.fromAsync(glob(`/sys/fs/btrfs/*/devices/${loop}`));
  if (device === undefined) throw new Error(`/sys/fs/btrfs does not list the device of ${file}`);
  return ['bytes_may_use', 'bytes_reserved'].map((name) =>
    join(device, '../../allocation/data', name),
  );
}

/** Resolves when the pool is no longer mounted. It does not keep the process alive. */
export async function watchGrowth(pool: Pool, file: string): Promise<void> {
  const counters = await pendingCounters(file);
  const rate = new FillRate();
  while (await pool.isMounted()) {
    const { bavail, blocks, bsize } = await statfs(pool.path);
    const counts = await Promise.all(counters.map((path) => readFile(path, 'utf8')));
    const pending = counts.reduce((sum, count) => sum + Number(count), 0);
    const now = { usedBytes: (blocks - bavail) * bsize + pending, atMs: performance.now() };
    const coming = pending + rate.expectedAfter(now);
    const isBlocked =
      lackingBytes(blocks * bsize, bavail * bsize, coming) > 0 &&
      (await growIfNeeded(pool, file, coming)).growableBytes === 0;
    await sleep(isBlocked ? RETRY_MS : CHECK_EVERY_MS, undefined, { ref: false });
  }
}
