/** The files with a backup target's passphrase and credentials. */
import { Flags } from '@oclif/core';
import { whyOf } from '../../../shared/kit/why.ts';
import {
  type Credentials,
  parseCredentials,
  passphraseText,
} from '../../../shared/model/backups.ts';
import { CommandError } from '../command-error.ts';
import { flagFile } from '../flag-file.ts';

export const credentialsFlag = {
  'credentials-file': Flags.string({
    description:
      'File with the lines AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=..., for an S3 target. It may also set restic options such as s3.bucket-lookup=dns',
  }),
};

export const targetPassphraseOf = (path: string): string =>
  passphraseText(flagFile('passphrase-file', path));

export function credentialsOf(path: string | undefined): Credentials {
  if (path === undefined) return {};
  const text = flagFile('credentials-file', path).toString();
  try {
    return parseCredentials(text);
  } catch (error) {
    throw new CommandError(`cannot read --credentials-file ${path}: ${whyOf(error)}`);
  }
}
