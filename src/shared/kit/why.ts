/** What an error says, for the end of a sentence that names the file or the address. */
import { getSystemErrorMessage } from 'node:util';

/** The system's own words without Node's code, call and path around them. */
export function whyOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const number = 'syscall' in error && 'errno' in error ? error.errno : undefined;
  return (typeof number === 'number' ? getSystemErrorMessage(number) : undefined) ?? error.message;
}

/** The code of a system error, such as `ENOENT`. */
export const codeOf = (error: unknown): unknown =>
  error instanceof Error && 'code' in error ? error.code : undefined;
