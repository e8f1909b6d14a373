/** `backup_targets`. The leader refuses a location or a passphrase that does not open a target's backups. */
import assert from 'node:assert/strict';
import { requireFeature } from '../../../shared/client/features.ts';
import {
  credentialsProblem,
  isS3,
  locationProblem,
  parseCredentials,
  passphraseProblem,
  targetNameProblem,
  withoutTrailingSlash,
} from '../../../shared/model/backups/backups.ts';
import { keys, type Output, text } from '../../../shared/stack/source/shapes.ts';
import { reading } from '../command-error.ts';
import type { Clients } from '../connection.ts';
import { targetWarnings } from '../present/object-warnings.ts';
import { checkedAt, refuseIf } from './checks.ts';
import { type Named, namedObjects } from './named-objects.ts';
import { needed, placeholder, readSecret, reference, type Secret } from './secrets.ts';

const KEYS = keys({ location: text(), passphrase: reference, credentials: reference }, [
  'location',
  'passphrase',
]);

export type Target = Named<Output<typeof KEYS>>;

type Checked = { location: string; passphrase: Secret; credentials: Secret | undefined };
type Access = { location: string; passphrase: string; credentialsText: string };

async function checked(target: Target): Promise<Checked> {
  assert(target.location !== undefined && target.passphrase !== undefined);
  refuseIf(targetNameProblem(target.name) ?? locationProblem(target.location));
  const location = withoutTrailingSlash(target.location);
  const passphrase = await readSecret(target.passphrase);
  const credentials = target.credentials && (await readSecret(target.credentials));
  if (passphrase.text !== undefined) refuseIf(passphraseProblem(passphrase.text.trim()));
  if (credentials === undefined || credentials.text !== undefined) {
    const parsed = reading('the credentials', () => parseCredentials(credentials?.text ?? ''));
    refuseIf(credentialsProblem(location, parsed));
  }
  return { location, passphrase, credentials };
}

const accessOf = ({ location, passphrase, credentials }: Checked): Access => ({
  location,
  passphrase: needed(passphrase).trim(),
  credentialsText: credentials === undefined ? '' : needed(credentials),
});

/** @throws ConfigError if the target is invalid, or a secret is not available */
export const targetAccess = async (target: Target): Promise<Access> =>
  accessOf(await checkedAt(target.place, `backup target ${target.name}`, () => checked(target)));

export const backupTargets = namedObjects({
  noun: 'backup target',
  keys: KEYS,
  removal: ['backup', 'target', 'rm'],
  unique: 'location',
  list: async ({ backups }: Clients) =>
    (await backups.ListTargets({})).targets.map(({ target }) => target),
  nameOf: ({ name }) => name,
  fieldsOf: ({ location }) => ({ location }),
  exported: ({ name, location }) => ({
    location,
    passphrase: placeholder('backup', name, 'passphrase'),
    ...(isS3(location) && { credentials: placeholder('backup', name, 'credentials') }),
  }),
  draft: async (wanted, stored) => {
    const target = await checked(wanted);
    return {
      fields: { location: target.location },
      secrets: [target.passphrase, target.credentials],
      resend: target.credentials ? 'passphrase and credentials' : 'passphrase',
      danger: stored && 'backups that were not copied to the new location are no longer found',
      run: async ({ cluster, err }) => {
        const { credentialsText, ...access } = accessOf(target);
        const request = {
          ...access,
          name: wanted.name,
          credentials: parseCredentials(credentialsText),
        };
        await requireFeature(cluster, 'backups', 'managers');
        err(targetWarnings(await cluster.backups.CreateTarget(request)));
      },
    };
  },
});
