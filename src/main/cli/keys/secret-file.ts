/** The one reader of files with passphrases, keys, tokens and credentials. */
import { createReadStream } from 'node:fs';
import { bytesOf } from '../../../shared/host/streams.ts';
import { utf8Text } from '../../../shared/kit/text-encoding.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { CommandError, reading } from '../command-error.ts';
import { CERTIFICATE_LIMITS } from '../../../shared/model/routes/https-settings.ts';

/** Reads a file, or standard input for `-`. @throws CommandError that names the flag */
export async function secretBytes(
  flag: string,
  path: string,
  maxBytes = Infinity,
): Promise<Buffer> {
  try {
    const bytes = await bytesOf(path === '-' ? process.stdin : createReadStream(path), maxBytes);
    if (bytes.length > maxBytes) throw new Error(`it is larger than ${maxBytes} bytes`);
    return bytes;
  } catch (error) {
    throw new CommandError(`cannot read --${flag} ${path}: ${whyOf(error)}`);
  }
}

/**
 * The text without what editors and shells add: CRLF, and white space at the end of a line
 * or of the file. The start is kept, so that an error can name a line by its number.
 */
export const trimLines = (text: string): string =>
  text
    .split('\n')
    .map((line) => line.trimEnd())
    .join('\n')
    .trimEnd();

/** @throws CommandError that names the source if the bytes are not UTF-8 text */
export const secretText = (source: string, bytes: Uint8Array): string =>
  trimLines(reading(source, () => utf8Text(bytes)));

/** The `secretText` of a file that is no larger than a certificate chain may be. */
export const secretFile = async (flag: string, path: string): Promise<string> =>
  secretText(`--${flag} ${path}`, await secretBytes(flag, path, CERTIFICATE_LIMITS.fileBytes));

/** The same with the final newline, which PEM has. */
export const pemFile = async (flag: string, path: string): Promise<string> =>
  (await secretFile(flag, path)).replace(/.$/, '$&\n');
