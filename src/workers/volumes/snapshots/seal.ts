/** The seal of a copy that has arrived as a snapshot. Making it reads no file (VND34). */
import { btrfs, showSubvolume } from '../../../shared/host/pool/btrfs.ts';
import { isReadable, isReadableFromDisk } from './contents.ts';
import { PoolFullError } from './space.ts';
import type { SnapshotStore } from './store.ts';

/** Of a copy in which a comparison has found a difference. It matches no directory. */
export const CONDEMNED = 'differs from the original';

/** Each change to a subvolume raises its generation. So does a new atime, or a balance. */
async function versionOf(path: string): Promise<string> {
  const found = await showSubvolume(path);
  return `${found?.uuid} ${found?.generation}`;
}

/** @param origin the UUID of the volume's subvolume on its home */
export const snapshotSealOf = async (path: string, origin: string): Promise<string> =>
  `snapshot ${origin} ${await versionOf(path)}`;

export const isSnapshotSeal = (seal: string): boolean => seal.startsWith('snapshot ');

export const isFrom = (seal: string | undefined, origin: string): boolean =>
  seal?.startsWith(`snapshot ${origin} `) === true;

/** If not, the ctimes tell whether its files have changed. */
export async function isUntouched(path: string, seal: string): Promise<boolean> {
  await btrfs(['filesystem', 'sync', path]);
  return seal.endsWith(` ${await versionOf(path)}`);
}

/** Reads every block of a pooled copy. A new snapshot has no cached pages, but a full pool must not prevent a failover. */
export async function hasDamagedBlock(
  store: SnapshotStore,
  path: string,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    await using held = await store.scratch(path, 'check', path, signal);
    return !(await isReadable(held.path, AbortSignal.any([signal, held.lost])));
  } catch (error) {
    if (!(error instanceof PoolFullError)) throw error;
    return !(await isReadableFromDisk(path, signal));
  }
}
