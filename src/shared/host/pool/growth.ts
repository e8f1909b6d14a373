/** Grows a pool in a file before it fills up, while the host's disk has room (POOL11). */
import { stat, statfs } from 'node:fs/promises';
import { sizeText } from '../../kit/size-text.ts';
import { whyOf } from '../../kit/why.ts';
import { poolLowMarks, poolRootOf } from '../../model/data/pool.ts';
import type { VolumePool } from '../../wire/gen/volume_jobs.ts';
import { usageOf } from './btrfs.ts';
import { readConfig } from './config.ts';
import { whileLocked } from '../file-lock.ts';
import { Pool } from './pool.ts';
import { growFile, unreservedBytes } from './setup.ts';

const MIB = 2 ** 20;
/** A pool grows by multiples of this. */
const UNIT = 64 * MIB;
const STEP_MIN = 256 * MIB;
/** A pool grows when it has less than this multiple of its low marks free. */
const HEADROOM = 1.5;

export type Growth = Pick<VolumePool, 'growableBytes' | 'growthObstacle'>;

/** What stays free for images, logs, the raft log and other volumes. It is more than a disk needs not to count as low. */
const hostReserve = (diskBytes: number): number =>
  Math.max(0.15 * diskBytes, Math.min(5 * 2 ** 30, 0.3 * diskBytes));

async function possibleGrowth(file: string): Promise<Growth> {
  const { bavail, blocks, bsize } = await statfs(file);
  const kept = hostReserve(blocks * bsize);
  const spare = bavail * bsize - kept - (await unreservedBytes(file));
  return spare >= UNIT
    ? { growableBytes: Math.floor(spare / UNIT) * UNIT, growthObstacle: '' }
    : {
        growableBytes: 0,
        growthObstacle: `it must leave ${sizeText(kept, 'spaced')} of its disk free`,
      };
}

/** How much a pool lacks to take the coming bytes and keep its headroom. Negative if it has more. */
export const lackingBytes = (sizeBytes: number, freeBytes: number, comingBytes: number): number =>
  comingBytes + HEADROOM * poolLowMarks(sizeBytes + comingBytes).data - freeBytes;

async function grow(pool: Pool, file: string, comingBytes: number): Promise<void> {
  const { size } = await stat(file);
  let usage = await usageOf(pool.path);
  // A crash has come between the growth of the file and that of its file system.
  if (size - usage.sizeBytes >= MIB) {
    await growFile(pool, file, size);
    usage = await usageOf(pool.path);
  }
  const low = poolLowMarks(size);
  const lacking = Math.max(
    lackingBytes(size, usage.freeBytes, comingBytes),
    HEADROOM * low.metadata - usage.metadataFreeBytes,
  );
  if (lacking <= 0) return;
  const wanted = Math.ceil((lacking + Math.max(STEP_MIN, low.data)) / UNIT) * UNIT;
  const added = Math.min(wanted, (await possibleGrowth(file)).growableBytes);
  if (added > 0) await growFile(pool, file, size + added);
}

/**
 * Returns how much further the pool can grow. A failure is returned as the obstacle, since the pool still works.
 * It locks only the file, because a check of the pool may be waiting for Docker.
 */
export async function growIfNeeded(pool: Pool, file: string, comingBytes = 0): Promise<Growth> {
  try {
    await whileLocked(file, 'r', () => grow(pool, file, comingBytes));
    return await possibleGrowth(file);
  } catch (error) {
    return { growableBytes: 0, growthObstacle: whyOf(error) };
  }
}

/** Call before a check for space. Does nothing unless the path is in a file pool that can make room for the bytes. */
export async function growFor(path: string, bytes: number): Promise<void> {
  const root = poolRootOf(path);
  const config = root === undefined ? undefined : await readConfig(root);
  if (root === undefined || config?.kind !== 'file') return;
  const { growableBytes } = await possibleGrowth(config.source);
  const { bavail, bsize } = await statfs(path);
  // A pool cannot shrink, so it takes no space for data that would not fit anyway.
  if (growableBytes > 0 && bytes < bavail * bsize + growableBytes)
    await growIfNeeded(new Pool(root), config.source, Math.max(0, bytes));
}

/** Why a pool has less room than its disk, and what to do about it. Undefined unless the path is in a pool. */
export async function poolLimitText(path: string): Promise<string | undefined> {
  const root = poolRootOf(path);
  const config = root === undefined ? undefined : await readConfig(root);
  if (config === undefined) return undefined;
  if (config.kind !== 'file')
    return `That is the space in the node's pool. Delete data in it, or enlarge ${config.source}`;
  const { blocks, bsize } = await statfs(config.source);
  const kept = sizeText(hostReserve(blocks * bsize), 'spaced');
  return (
    `That is the space in the node's pool, which grows by itself only while ${kept} of its disk stay free. ` +
    'Free space on that disk, or use part of that reserve with "skein node pool grow NODE --size SIZE"'
  );
}
