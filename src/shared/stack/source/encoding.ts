/** Decodes a stack's files. */
import { ConfigError } from '../problems.ts';
import { FILE_BYTES_MAX, FILE_TOO_LARGE } from './limits.ts';
import { encodingOf } from '../../kit/text-encoding.ts';

/** The end-of-file character of DOS, which some editors still write. */
const DOS_END = '\u001a';

/**
 * Decodes a file without its byte-order mark. If it has no LF, a lone CR ends a line.
 *
 * @param file its name, for the error
 * @throws ConfigError if the bytes are not Unicode text: guessing a code page could change a password
 */
export function textOf(bytes: Uint8Array, file: string): string {
  if (bytes.length > FILE_BYTES_MAX) {
    throw new ConfigError([{ file, line: 1, column: 1, text: FILE_TOO_LARGE }]);
  }
  const encoding = encodingOf(bytes);
  try {
    const decoded = new TextDecoder(encoding, { fatal: true }).decode(bytes);
    const text = decoded.endsWith(DOS_END) ? decoded.slice(0, -1) : decoded;
    return text.includes('\n') ? text : text.replaceAll('\r', '\n');
  } catch {
    const text = 'this is not UTF-8 text; save the file as UTF-8';
    throw new ConfigError([{ file, ...firstLoss(bytes, encoding), text }]);
  }
}

/** The position of the first invalid byte. */
function firstLoss(
  bytes: Uint8Array,
  encoding: string,
): { readonly line: number; readonly column: number } {
  let [good, bad] = [0, bytes.length];
  while (good < bad) {
    const middle = Math.ceil((good + bad) / 2);
    if (begins(encoding, bytes.subarray(0, middle))) good = middle;
    else bad = middle - 1;
  }
  const lines = new TextDecoder(encoding)
    .decode(bytes.subarray(0, good), { stream: true })
    .split('\n');
  return { line: lines.length, column: (lines.at(-1)?.length ?? 0) + 1 };
}

/** Whether the bytes are a valid prefix, which may end inside a character. */
function begins(encoding: string, bytes: Uint8Array): boolean {
  try {
    new TextDecoder(encoding, { fatal: true }).decode(bytes, { stream: true });
    return true;
  } catch {
    return false;
  }
}
