/** Helpers for error messages and system error codes. */
import { getSystemErrorMessage } from 'node:util';

/** An error's message. For a system error, it omits Node's code, syscall and path. */
export function whyOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const number = 'syscall' in error && 'errno' in error ? error.errno : undefined;
  return (
    (typeof number === 'number' ? getSystemErrorMessage(-Math.abs(number)) : undefined) ??
    error.message
  );
}

/** The code of a system error, such as `ENOENT`. */
export const codeOf = (error: unknown): unknown =>
  error instanceof Error && 'code' in error ? error.code : undefined;

/** Creates an error with a `code` like that of a system error, such as `ETIMEDOUT`. */
export const errorWithCode = (code: string, message: string): Error =>
  Object.assign(new Error(message), { code });

/** The `code` of the innermost error in the chain of causes that has one. */
export function causeCodeOf(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  const code = codeOf(error);
  return causeCodeOf(error.cause) ?? (typeof code === 'string' ? code : undefined);
}

export const isDiskFull = (error: unknown): boolean =>
  codeOf(error) === 'ENOSPC' || codeOf(error) === 'EDQUOT';

/** Node has no name for EUCLEAN, with which ext4 and XFS report corruption. */
const DISK_FAILURES: ReadonlySet<unknown> = new Set([
  'EIO',
  'EROFS',
  'ENXIO',
  'ENODEV',
  'Unknown system error -117',
]);

/** Whether the error comes from a file system that has failed, or has become read-only. */
export const isDiskFailure = (error: unknown): boolean => DISK_FAILURES.has(codeOf(error));
