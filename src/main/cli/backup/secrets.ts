/** The files with a backup target's passphrase and credentials. */
import { Flags } from '@oclif/core';
import { type Credentials, parseCredentials } from '../../../shared/model/backups/backups.ts';
import { reading } from '../command-error.ts';
import { secretFile } from '../keys/secret-file.ts';

export const credentialsFlag = {
  'credentials-file': Flags.string({
    description:
      'File with the lines AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=..., for an S3 target. It may also set restic options such as s3.bucket-lookup=dns',
  }),
};

/** Restic also ignores white space around a password. */
export const targetPassphraseOf = async (path: string): Promise<string> =>
  (await secretFile('passphrase-file', path)).trim();

export async function credentialsOf(path: string | undefined): Promise<Credentials> {
  if (path === undefined) return {};
  const text = await secretFile('credentials-file', path);
  return reading(`--credentials-file ${path}`, () => parseCredentials(text));
}
