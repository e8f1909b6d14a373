/** The passphrase of a backup. It comes from a file, because other users can read a command line. */
import { Flags } from '@oclif/core';
import { NOT_UTF8, textIfUtf8 } from '../../../shared/kit/text-encoding.ts';
import { CommandError } from '../command-error.ts';
import { secretBytes, trimLines } from './secret-file.ts';

export const passphraseFlag = {
  'passphrase-file': Flags.string({
    description: "File that contains the backup's passphrase; white space around it is ignored",
  }),
};

const emptyFile = (path: string | undefined): CommandError =>
  new CommandError(`--passphrase-file ${path} is empty; write the passphrase to it`);

/** The file's bytes without a final line end. @throws CommandError that names the flag */
async function exactPassphrase(path: string): Promise<{ content: Buffer; exact: Buffer }> {
  const content = await secretBytes('passphrase-file', path);
  const end = content.at(-1) === 0x0a ? (content.at(-2) === 0x0d ? -2 : -1) : content.length;
  const exact = content.subarray(0, end);
  if (exact.length === 0) throw emptyFile(path);
  return { content, exact };
}

const textIn = (content: Buffer, encoding: string): Buffer =>
  Buffer.from(trimLines(new TextDecoder(encoding).decode(content)).trim());

/**
 * The passphrases to try on a backup: the file's bytes, then its text. Stored backups of 0.7 and older
 * may be encrypted with a file's reading as UTF-16, even if it has random bytes.
 *
 * @throws CommandError that names the flag when the file cannot be read or is empty
 */
export async function passphrasesOf(path: string | undefined): Promise<readonly Uint8Array[]> {
  if (path === undefined) return [];
  const { content, exact } = await exactPassphrase(path);
  const encodings =
    textIfUtf8(content) === undefined ? ['utf-8', 'utf-16le', 'utf-16be'] : ['utf-8'];
  const texts = encodings
    .map((encoding) => textIn(content, encoding))
    .filter((text) => text.length > 0 && !text.equals(exact) && !text.includes('\uFFFD'));
  return [exact, ...texts];
}

/** The passphrase of a new backup: the file's text, or its bytes if it is binary. */
export async function newPassphraseOf(path: string | undefined): Promise<Uint8Array | undefined> {
  if (path === undefined) return undefined;
  const { content, exact } = await exactPassphrase(path);
  // If UTF-16 counted as binary, the same words in another file would not open the backup.
  if (['fffe', 'feff'].includes(content.toString('hex', 0, 2))) {
    throw new CommandError(`cannot read --passphrase-file ${path}: ${NOT_UTF8}`);
  }
  const passphrase = textIfUtf8(content) === undefined ? exact : textIn(content, 'utf-8');
  if (passphrase.length === 0) throw emptyFile(path);
  return passphrase;
}
