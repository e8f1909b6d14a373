/** Chooses between the challenges HTTP-01 and DNS-01 (DNS10), and prepares the answer. */
import { createHash } from 'node:crypto';
import type { StoredCertificate } from '../../../../shared/wire/gen/certificates.ts';
import { HELD_CAUSE, isManaged, providerFor } from '../../dns/stored.ts';
import type { CertificatesContext } from '../context.ts';
import { challengesServed } from '../entry-nodes.ts';
import { acmeAccount } from '../stored.ts';
import { AcmeError } from './error.ts';
import { acmeSettingsIn } from '../settings.ts';

export type Solver = {
  readonly type: 'http-01' | 'dns-01';
  /** Resolves when the authority may validate the challenge with this token. */
  readonly prepare: (token: string) => Promise<void>;
  readonly cleanUp?: (token: string) => Promise<void>;
};

export async function solverFor(
  context: CertificatesContext,
  { name: host, failure }: StoredCertificate,
  signal: AbortSignal,
): Promise<Solver> {
  const { store } = context;
  const http: Solver = { type: 'http-01', prepare: () => challengesServed(context, signal) };
  const stored = store.view((view) => providerFor(view, host));
  const isWildcard = host.startsWith('*.');
  if (isWildcard && stored?.provider.held === true) throw new AcmeError(HELD_CAUSE);
  if (stored === undefined || stored.provider.held) return http;
  const { ChallengeRecord } = await import('../../dns/challenges.ts');
  const record = new ChallengeRecord(stored, { ...context, signal }, host);
  const valueOf = (token: string): string =>
    createHash('sha256')
      .update(`${token}.${store.view((view) => acmeAccount.get(view))?.thumbprint}`)
      .digest('base64url');
  const dns: Solver = {
    type: 'dns-01',
    prepare: (token) => record.publish(valueOf(token)),
    cleanUp: (token) => record.remove(valueOf(token)),
  };
  if (isWildcard) return dns;
  // A provider that cannot be read is tried second, and that attempt reports its error.
  const isHttpFirst =
    !store.view((view) => isManaged(view, host)) &&
    (await record.wouldHideHost().catch(() => true));
  const failures = failure?.settings === store.view(acmeSettingsIn).digest ? failure.count : 0;
  return isHttpFirst === (failures % 2 === 0) ? http : dns;
}
