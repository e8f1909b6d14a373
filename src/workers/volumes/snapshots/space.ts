/** How much of a pool is kept free for its volumes. In a full pool, even overwriting a file fails (VND35). */
import { statfs } from 'node:fs/promises';
import { usageOf } from '../../../shared/host/pool/btrfs.ts';
import { growFor } from '../../../shared/host/pool/growth.ts';
import { poolReserves } from '../../../shared/model/data/pool.ts';
import { mib } from '../space.ts';

/** A new snapshot must leave this multiple of the reserves, so that it is not deleted again at once. */
const NEW_SNAPSHOT_RESERVES = 1.5;

type Need = {
  /** How many times the reserves must remain. */
  readonly reserves: number;
  /** What is about to be written. */
  readonly bytes?: number;
  /** Reading the metadata's use runs a program. */
  readonly skipsMetadata?: boolean;
};

/** Undefined if the pool that has the path has enough room, or has grown to have it. */
export async function shortageOf(path: string, need: Need): Promise<string | undefined> {
  if ((await presentShortage(path, need)) === undefined) return undefined;
  await growFor(path, need.bytes ?? 0);
  return presentShortage(path, need);
}

async function presentShortage(
  path: string,
  { reserves, bytes = 0, skipsMetadata = false }: Need,
): Promise<string | undefined> {
  const { bavail, blocks, bsize } = await statfs(path);
  const { data, metadata } = poolReserves(blocks * bsize);
  const [free, needed] = [bavail * bsize, bytes + reserves * data];
  if (free < needed) return `${mib(free)} free, ${mib(needed)} needed`;
  if (skipsMetadata) return undefined;
  const { metadataFreeBytes } = await usageOf(path);
  return metadataFreeBytes < reserves * metadata
    ? `${mib(metadataFreeBytes)} free for metadata, ${mib(reserves * metadata)} needed`
    : undefined;
}

/** The volume itself can still be read. */
export class NoSnapshotError extends Error {}

export class PoolFullError extends NoSnapshotError {
  constructor(shortage: string) {
    super(
      `the pool is too full for snapshots: ${shortage}. Delete data in it, or add space to its disk; see "skein problems"`,
    );
  }
}

/** @throws PoolFullError */
export async function requirePoolSpace(path: string, bytes = 0): Promise<void> {
  const shortage = await shortageOf(path, { reserves: NEW_SNAPSHOT_RESERVES, bytes });
  if (shortage !== undefined) throw new PoolFullError(shortage);
}
