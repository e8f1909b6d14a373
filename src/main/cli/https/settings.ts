/** The HTTPS flags of `cluster update`. An empty value restores the default. */
import { HTTPS_CHECKS } from '../../../shared/model/checks/https-checks.ts';
import { withLabel } from '../../../shared/model/cluster-labels.ts';
import {
  HTTPS_LABELS,
  type HttpsSetting,
  itemsOf,
  trustedProxiesOf,
} from '../../../shared/model/routes/https-settings.ts';
import { SyntaxProblem } from '../../../shared/spec/syntax/problem.ts';
import type { ExternalAccount } from '../../../shared/wire/gen/certificates.ts';
import type { ClusterSpec } from '../../../shared/wire/gen/specs.ts';
import { forFlag } from '../flags/flag-map.ts';
import { pemFile, secretFile } from '../keys/secret-file.ts';
import { LETS_ENCRYPT } from '../../network/https/settings.ts';

const editOf =
  (setting: HttpsSetting) =>
  (spec: ClusterSpec, value: string): ClusterSpec => {
    const problem = value === '' ? undefined : HTTPS_CHECKS[setting](value);
    if (problem !== undefined) throw new SyntaxProblem(problem);
    return withLabel(spec, HTTPS_LABELS[setting], value || undefined);
  };

const readerOf =
  (setting: HttpsSetting, initial = '') =>
  ({ annotations }: ClusterSpec): string =>
    annotations.labels[HTTPS_LABELS[setting]] ?? initial;

export const ACME_CA = { edit: editOf('acmeCa'), read: readerOf('acmeCa') };

export const HTTPS_EDITS = {
  'acme-email': {
    about: 'Contact address of the ACME account that orders certificates (initially none)',
    edit: editOf('acmeEmail'),
    read: readerOf('acmeEmail'),
  },
  'acme-directory': {
    about:
      'Directory URL of the ACME certificate authority; "" restores the default, Let\'s Encrypt',
    edit: editOf('acmeDirectory'),
    read: readerOf('acmeDirectory', LETS_ENCRYPT),
  },
  'request-log': {
    about: 'Whether entry nodes log requests for "skein logs --requests": on or off (initially on)',
    edit: editOf('requestLog'),
    read: readerOf('requestLog', 'on'),
  },
  'trusted-proxies': {
    about:
      'Comma-separated subnets of load balancers whose X-Forwarded headers routes pass on (initially none)',
    edit: editOf('trustedProxies'),
    read: (spec: ClusterSpec): string => trustedProxiesOf(spec).toSorted().join(','),
  },
  'entry-nodes': {
    about:
      'Comma-separated constraints that select the nodes which serve routes and hold their keys, ' +
      'e.g. node.labels.edge==true; "" restores the default, all nodes',
    edit: editOf('entryNodes'),
    read: (spec: ClusterSpec): string => itemsOf(readerOf('entryNodes')(spec)).toSorted().join(','),
  },
};

export async function withAcmeCaFile(spec: ClusterSpec, path: string): Promise<ClusterSpec> {
  const pem = path === '' ? '' : await pemFile('acme-ca-file', path);
  return forFlag('acme-ca-file', () => {
    if (path !== '' && pem === '') throw new SyntaxProblem(`${path} is empty`);
    return ACME_CA.edit(spec, pem);
  });
}

/** Undefined for the empty path. */
export async function externalAccountIn(path: string): Promise<ExternalAccount | undefined> {
  if (path === '') return undefined;
  const text = await secretFile('acme-eab-file', path);
  return forFlag('acme-eab-file', () => externalAccountOf(text));
}

export function externalAccountOf(text: string): ExternalAccount {
  const [keyId = '', key = '', ...rest] = text.trim().split(/\s+/);
  if (rest.length > 0 || !/^[\w+/-]+={0,2}$/.test(key)) {
    throw new SyntaxProblem('expected two lines: the key ID, and the HMAC key in base64url');
  }
  return { keyId, hmacKey: Buffer.from(key, 'base64url') };
}
