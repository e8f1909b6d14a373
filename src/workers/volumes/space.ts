/** Keeps a copy from filling the disk, which would harm the node's running tasks. */
import { statfs } from 'node:fs/promises';
import { growFor, poolLimitText } from '../../shared/host/pool/growth.ts';
import { NOT_ENOUGH_SPACE } from '../../shared/model/data/volume-moves.ts';

const RESERVE = { bytesMax: 256 << 20, share: 0.05 } as const;
/** An application may write fast, and deleting a large mirror takes a while. */
const MIRROR_RESERVE_MAX = 2 ** 31;
export const CHECK_EVERY_MS = 250;

export const NO_SPACE = 'no space left on device';

export const mib = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`;

/** @param mirrorBytes raises the reserve for a large mirror. Deleting a small one would gain little */
export async function spaceOf(
  path: string,
  mirrorBytes = 0,
): Promise<{ free: number; reserve: number }> {
  const { bavail, blocks, bsize } = await statfs(path);
  const bytesMax = Math.max(RESERVE.bytesMax, Math.min(mirrorBytes, MIRROR_RESERVE_MAX));
  const reserve = Math.min(bytesMax, blocks * bsize * RESERVE.share);
  return { free: bavail * bsize, reserve };
}

export const shortageText = (free: number, needed: number): string =>
  `${NOT_ENOUGH_SPACE}: ${mib(free)} free, ${mib(needed)} needed`;

/** @throws unless the bytes fit and leave a reserve */
export async function requireSpace(path: string, bytes: number): Promise<void> {
  await growFor(path, bytes);
  const { free, reserve } = await spaceOf(path);
  const needed = Math.max(0, bytes) + reserve;
  if (free >= needed) return;
  const shortage = shortageText(free, needed);
  const limit = await poolLimitText(path);
  throw new Error(limit === undefined ? shortage : `${shortage}. ${limit}`);
}

export async function isNearlyFull(path: string): Promise<boolean> {
  const { free, reserve } = await spaceOf(path);
  return free < reserve / 2;
}

/** Aborts the work when the disk is nearly full, and then calls `undo`. */
export async function whileSpaceLasts<T>(
  { path, undo }: { readonly path: string; readonly undo: () => Promise<void> },
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const full = new AbortController();
  const noSpace = new Error(NO_SPACE);
  const check = async (): Promise<void> => {
    // If the directory is gone, the work fails with its own error.
    if (await isNearlyFull(path).catch(() => false)) full.abort(noSpace);
  };
  using _ = setInterval(() => void check(), CHECK_EVERY_MS);
  try {
    return await work(AbortSignal.any([signal, full.signal]));
  } catch (error) {
    await check();
    const isFull =
      full.signal.aborted || (error instanceof Error && error.message === noSpace.message);
    if (!isFull) throw error;
    await undo();
    throw noSpace;
  }
}
