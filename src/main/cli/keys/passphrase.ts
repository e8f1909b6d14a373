/** The passphrase of a backup. It comes from a file, because other users can read a command line. */
import { Flags } from '@oclif/core';
import { CommandError } from '../command-error.ts';
import { secretBytes, secretText } from './secret-file.ts';

export const passphraseFlag = {
  'passphrase-file': Flags.string({
    description: "File that contains the backup's passphrase; white space around it is ignored",
  }),
};

const emptyFile = (path: string | undefined): CommandError =>
  new CommandError(`--passphrase-file ${path} is empty; write the passphrase to it`);

/**
 * The passphrases to try on a backup: first the bytes that older versions used, then the text. A file
 * that is not text, such as random bytes, has only the first.
 *
 * @throws CommandError that names the flag when the file cannot be read or is empty
 */
export async function passphrasesOf(path: string | undefined): Promise<readonly Uint8Array[]> {
  if (path === undefined) return [];
  const content = await secretBytes('passphrase-file', path);
  const end = content.at(-1) === 0x0a ? (content.at(-2) === 0x0d ? -2 : -1) : content.length;
  const [exact, text] = [content.subarray(0, end), secretText(content).trim()];
  if (exact.length === 0) throw emptyFile(path);
  const isSame = exact.equals(Buffer.from(text));
  return isSame || text === '' || text.includes('\uFFFD') ? [exact] : [exact, Buffer.from(text)];
}

/** The passphrase of a new backup. */
export async function newPassphraseOf(path: string | undefined): Promise<Uint8Array | undefined> {
  const passphrase = (await passphrasesOf(path)).at(-1);
  if (passphrase !== undefined && secretText(passphrase) === '') throw emptyFile(path);
  return passphrase;
}
