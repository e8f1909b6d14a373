/** A file's bytes as the text that was saved. */
import { ConfigError } from '../problems.ts';
import { FILE_BYTES_MAX, FILE_TOO_LARGE } from './limits.ts';

/** DOS has ended texts by a letter of its own, and some editors still do. */
const DOS_END = '\u001a';

/** How YAML tells encodings apart: by a byte-order mark, or by the zero beside the first letter. */
function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if (first === undefined || second === undefined) return 'utf-8';
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be';
  return 'utf-8';
}

/**
 * Without its byte-order mark; a carriage return alone ends a line where nothing else does.
 *
 * @param file its name, for the error
 * @throws ConfigError when the bytes are no Unicode text: guessing a code page could change a password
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

/** The same, with marks for what is no Unicode text. */
export const looseTextOf = (bytes: Uint8Array): string =>
  new TextDecoder(encodingOf(bytes)).decode(bytes);

/** Where the first byte stands that is no part of a letter. */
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

/** Whether a text can begin so; it may end in the middle of a letter. */
function begins(encoding: string, bytes: Uint8Array): boolean {
  try {
    new TextDecoder(encoding, { fatal: true }).decode(bytes, { stream: true });
    return true;
  } catch {
    return false;
  }
}
