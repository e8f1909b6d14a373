/** Decodes a stack's files. */
import { textIfUtf8 } from '../../kit/text-encoding.ts';
import { ConfigError } from '../problems.ts';
import { FILE_BYTES_MAX, FILE_TOO_LARGE } from './limits.ts';

/** DOS programs, and `copy` on Windows, end a text file with this byte. */
const END_OF_FILE = 0x1a;

/**
 * Decodes a file without its byte order mark and its end-of-file byte.
 *
 * @param file its name, for the error
 * @throws ConfigError at the first character that is not UTF-8 text, or if its line ends are lone CRs
 */
export function textOf(bytes: Uint8Array, file: string): string {
  if (bytes.length > FILE_BYTES_MAX) {
    throw new ConfigError([{ file, line: 1, column: 1, text: FILE_TOO_LARGE }]);
  }
  const text = textIfUtf8(bytes.at(-1) === END_OF_FILE ? bytes.subarray(0, -1) : bytes);
  if (text !== undefined) {
    // Such a file would be read as one line, which may be a comment.
    if (text.includes('\n') || !text.slice(0, -1).includes('\r')) return text;
    const cause = 'its lines end with a lone CR; save the file with LF or CRLF line ends';
    throw new ConfigError([{ file, line: 1, column: text.indexOf('\r') + 1, text: cause }]);
  }
  const decoded = new TextDecoder().decode(bytes);
  const lines = decoded.slice(0, decoded.search(/[\0\uFFFD]/)).split('\n');
  const place = { file, line: lines.length, column: (lines.at(-1)?.length ?? 0) + 1 };
  throw new ConfigError([{ ...place, text: 'this is not UTF-8 text; save the file as UTF-8' }]);
}
