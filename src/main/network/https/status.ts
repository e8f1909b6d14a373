/** What `cert ls`, the problems and the metrics show of the certificates. */
import { hash } from 'node:crypto';
import { CertificateStatus, StoredCertificate } from '../../../shared/wire/gen/certificates.ts';
import type { View } from '../../cluster/store/view.ts';
import { certificateKey, choicesIn } from './choices.ts';
import type { Choice } from './core/choice.ts';
import { type Authority, issueAtMs, nextStep, withPlausibleTimes } from './core/schedule.ts';
import { acmeSettingsIn, LOCAL_AUTHORITY } from './settings.ts';
import { managedCertificates, userCertificates } from './stored.ts';

function statusOf(
  stored: StoredCertificate,
  choices: readonly Choice[],
  authority: Authority,
  nowMs: number,
): CertificateStatus {
  const { name, source, issued, failure } = stored;
  const { names = [], issuer = '', notBeforeMs = 0, notAfterMs = 0 } = issued ?? {};
  const hosts = choices.map(({ host }) => host);
  const status = CertificateStatus.create({
    name,
    source,
    hosts,
    names,
    issuer,
    notBeforeMs,
    notAfterMs,
  });
  if (source === 'user') {
    return {
      ...status,
      chainDigest: issued === undefined ? '' : chainDigestOf(issued),
      error: [...new Set(choices.flatMap(({ problem }) => problem ?? []))].join('; '),
    };
  }
  if (hosts.length === 0) return { ...status, removeAtMs: nextStep(stored, false, authority).atMs };
  const atMs = issueAtMs(withPlausibleTimes(stored, nowMs), authority);
  return {
    ...status,
    pending: atMs <= nowMs,
    nextAttemptMs: atMs <= nowMs ? 0 : atMs,
    error: failure?.reason ?? '',
    failingSinceMs: failure?.sinceMs ?? 0,
  };
}

export const chainDigestOf = ({ chainPem }: { readonly chainPem: string }): string =>
  hash('sha256', chainPem);

/** Ordered by name. It includes the certificates that routes need and that do not exist yet. */
export function certificateStatuses(view: View, nowMs: number): CertificateStatus[] {
  const choices = choicesIn(view, nowMs);
  const byKey = Map.groupBy(choices, certificateKey);
  const all = new Map(
    [
      ...choices.map(({ name, source }) => StoredCertificate.create({ name, source })),
      ...managedCertificates.all(view),
      ...userCertificates.all(view),
    ].map((stored) => [certificateKey(stored), stored]),
  );
  const acme = acmeSettingsIn(view);
  return Array.from(all, ([key, stored]) =>
    statusOf(
      stored,
      byKey.get(key) ?? [],
      stored.source === 'acme' ? acme : LOCAL_AUTHORITY,
      nowMs,
    ),
  ).toSorted((a, b) => (`${a.name} ${a.source}` < `${b.name} ${b.source}` ? -1 : 1));
}
