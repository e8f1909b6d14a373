/** The ACME settings in effect on this manager. */
import { createHash } from 'node:crypto';
import { HTTPS_LABELS } from '../../../shared/model/routes/https-settings.ts';
import { ClusterSpec } from '../../../shared/wire/gen/specs.ts';
import type { View } from '../../cluster/store/view.ts';
import type { Authority } from './core/schedule.ts';
import { acmeAccount } from './stored.ts';
import { dnsProviders } from '../dns/stored.ts';

export const LETS_ENCRYPT = 'https://acme-v02.api.letsencrypt.org/directory';
const RESERVED_HOST = /(?:^|\.)(?:example(?:\.com|\.net|\.org)?|invalid)$/;

export const LOCAL_AUTHORITY: Authority = { directory: '', digest: '' };

export type AcmeSettings = Authority & {
  readonly email: string;
  readonly caPem: string;
  readonly isDefault: boolean;
};

/** Empty for none. A process under Node's test runner has none, so that no test reaches a public authority (CRT10). */
export function defaultDirectory(env: NodeJS.ProcessEnv): string {
  const isOff = env['SKEIN_DEFAULT_ACME'] === '0' || env['NODE_TEST_CONTEXT'] !== undefined;
  return isOff ? '' : LETS_ENCRYPT;
}

export const clusterSpecIn = (view: View): ClusterSpec =>
  [...view.clusters.all()][0]?.spec ?? ClusterSpec.create();

export function acmeSettingsIn(view: View): AcmeSettings {
  const { labels } = clusterSpecIn(view).annotations;
  const given = labels[HTTPS_LABELS.acmeDirectory];
  const settings = {
    directory: given ?? defaultDirectory(process.env),
    email: labels[HTTPS_LABELS.acmeEmail] ?? '',
    caPem: labels[HTTPS_LABELS.acmeCa] ?? '',
  };
  const revisions = dnsProviders
    .all(view)
    .map(({ revision }) => revision)
    .toSorted();
  const all = JSON.stringify([settings, acmeAccount.get(view)?.external, ...revisions]);
  const digest = createHash('sha256').update(all).digest('base64url');
  return { ...settings, digest, isDefault: given === undefined };
}

/** Why the authority is not asked for this host at all. */
export function orderRefusal(
  host: string,
  { directory, isDefault }: Pick<AcmeSettings, 'directory' | 'isDefault'>,
): string | undefined {
  if (directory === '') {
    return 'no ACME directory is set; set one with "skein cluster update --acme-directory URL"';
  }
  return isDefault && (RESERVED_HOST.test(host) || !host.includes('.'))
    ? `Let's Encrypt issues no certificate for ${host}; use your own domain, or a name that ends in .localhost or .test`
    : undefined;
}
