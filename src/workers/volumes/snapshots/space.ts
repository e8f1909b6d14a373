/** How much of a pool is kept free for its volumes. In a full pool, even overwriting a file fails (VND35). */
import { statfs } from 'node:fs/promises';
import { usageOf } from '../../../shared/host/pool/btrfs.ts';

/** btrfs takes some seconds to free a deleted snapshot's space, and the tasks keep writing meanwhile. */
const DATA_RESERVE = { share: 0.1, bytesMin: 0, bytesMax: 2 ** 31 };
/** Small, because a pool whose space is all assigned to data or metadata may have little more. */
const METADATA_RESERVE = { share: 0.0025, bytesMin: 10 << 20, bytesMax: 128 << 20 };
/** A new snapshot must leave this multiple of the reserves, so that it is not deleted again at once. */
export const NEW_SNAPSHOT_RESERVES = 1.5;

export type Need = {
  /** How many times the reserves must remain. */
  readonly reserves: number;
  /** What is about to be written. */
  readonly bytes?: number;
  /** Reading the metadata's use runs a program. */
  readonly skipsMetadata?: boolean;
};

const mib = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`;

/** Undefined if the pool that has the path has enough room. */
export async function shortageOf(
  path: string,
  { reserves, bytes = 0, skipsMetadata = false }: Need,
): Promise<string | undefined> {
  const { bavail, blocks, bsize } = await statfs(path);
  const reserveOf = ({ share, bytesMin, bytesMax }: typeof DATA_RESERVE): number =>
    reserves * Math.max(bytesMin, Math.min(bytesMax, blocks * bsize * share));
  const [free, needed] = [bavail * bsize, bytes + reserveOf(DATA_RESERVE)];
  if (free < needed) return `${mib(free)} free, ${mib(needed)} needed`;
  if (skipsMetadata) return undefined;
  const { metadataFreeBytes } = await usageOf(path);
  return metadataFreeBytes < reserveOf(METADATA_RESERVE)
    ? `${mib(metadataFreeBytes)} free for metadata, ${mib(reserveOf(METADATA_RESERVE))} needed`
    : undefined;
}

/** The volume itself can still be read. */
export class NoSnapshotError extends Error {}

export class PoolFullError extends NoSnapshotError {
  constructor(shortage: string) {
    super(
      `the pool is too full for snapshots: ${shortage}. Delete data in it, or run "skein node pool grow"`,
    );
  }
}

/** @throws PoolFullError */
export async function requirePoolSpace(path: string, bytes = 0): Promise<void> {
  const shortage = await shortageOf(path, { reserves: NEW_SNAPSHOT_RESERVES, bytes });
  if (shortage !== undefined) throw new PoolFullError(shortage);
}
