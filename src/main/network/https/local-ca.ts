/** The CA for local names. It is separate from the cluster's root CA, so that browsers never need to trust that. */
import { X509Certificate } from 'node:crypto';
import { LOCAL_DOMAINS } from '../../../shared/model/routes/http-routes.ts';
import type { IssuedCertificate, StoredLocalRoot } from '../../../shared/wire/gen/certificates.ts';
import { lifeOf } from '../../cluster/ca/expiry.ts';
import { newKey } from '../../base/x509/certificates.ts';
import { constrainedRoot, siteCertificate } from '../../base/x509/sites.ts';
import type { CertificatesContext } from './context.ts';
import { readKeyPair } from './key-pair.ts';
import { localRoot } from './stored.ts';

const ROOT_DAYS = 20 * 365;
const LEAF_DAYS = 90;

/** Backdated by an hour, for clients whose clock is behind. */
const validFor = (days: number, nowMs: number) => ({
  notBeforeMs: nowMs - 3_600_000,
  notAfterMs: nowMs + days * 86_400_000,
});

export async function ensureLocalRoot(context: CertificatesContext): Promise<StoredLocalRoot> {
  const { store, env, clusterId } = context;
  const known = store.view((view) => localRoot.get(view));
  // A root from a clock that was ahead is signed again. Its key and name stay, so clients keep trusting it.
  const life = known && lifeOf(Buffer.from(known.certificatePem));
  if (known !== undefined && (life?.from ?? 0) <= env.nowMs()) return known;
  const keyPem = known?.keyPem ?? (await newKey());
  const valid = validFor(ROOT_DAYS, env.nowMs());
  const name =
    known === undefined
      ? `Skein local CA ${clusterId.slice(0, 12)}`
      : new X509Certificate(known.certificatePem).subject.replace(/^CN=/, '');
  const certificatePem = constrainedRoot(keyPem, name, LOCAL_DOMAINS, {
    ...valid,
    notAfterMs: Math.max(valid.notAfterMs, life?.to ?? 0),
  });
  // It always writes, so that it resolves only when the root is committed.
  return store.update((tx) => {
    const stored = localRoot.get(tx);
    const root =
      stored !== undefined && stored.keyPem !== keyPem ? stored : { certificatePem, keyPem };
    localRoot.put(tx, env.newId, root);
    return root;
  });
}

export async function issueLocal(
  context: CertificatesContext,
  host: string,
): Promise<IssuedCertificate> {
  const root = await ensureLocalRoot(context);
  const keyPem = await newKey();
  const valid = validFor(LEAF_DAYS, context.env.nowMs());
  return readKeyPair(siteCertificate(keyPem, [host], valid, root), keyPem);
}
