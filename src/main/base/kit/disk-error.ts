/** What a failed write or open says to an operator: which file, and what is the matter with its disk. */
import { statfsSync } from 'node:fs';
import { dirname } from 'node:path';
import { isDiskFull } from '../../../shared/kit/why.ts';

/** Less free than this, and a write that failed did so for want of room: LMDB calls that an I/O error. */
const ROOM_BYTES_MIN = 1024 * 1024;

export class DiskError extends Error {
  override readonly name = 'DiskError';
}

function isFull(path: string): boolean {
  try {
    const { bavail, bsize } = statfsSync(dirname(path));
    return bavail * bsize < ROOM_BYTES_MIN;
  } catch {
    return false; // the write's own error tells more
  }
}

const TEXTS: readonly (readonly [RegExp, string])[] = [
  [/ENOSPC|no space left/i, 'the disk is full'],
  [/EDQUOT|quota exceeded/i, 'the disk quota is exceeded'],
  [/EROFS|read-only file system/i, 'the file system is read-only'],
  [/EACCES|EPERM|permission denied|not permitted/i, 'permission denied'],
  [/EMFILE|too many open files/i, 'too many open files (see ulimit -n)'],
];

/** The error of what was tried with the file at `path`, in words that name both. */
export function diskError(path: string, cause: unknown): DiskError {
  if (cause instanceof DiskError) return cause;
  const text = cause instanceof Error ? cause.message : String(cause);
  const known = TEXTS.find(([pattern]) => pattern.test(text))?.[1];
  const why = known ?? (isFull(path) ? 'the disk is full' : text);
  return new DiskError(`cannot write ${path}: ${why}`, { cause });
}

/** Like `isDiskFull`, and also for a `DiskError`. */
export const lacksSpace = (error: unknown): boolean =>
  isDiskFull(error) ||
  (error instanceof DiskError && /: the disk (is full|quota is exceeded)$/.test(error.message));
