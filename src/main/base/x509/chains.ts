/** Parses PEM bundles, and verifies keys and certificate chains. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { CertificateError, partsOf, SIGNATURES, signatureOid, spkiOf } from './certificates.ts';
import { parsePem } from './core/pem.ts';
import { checkHolder, mayVouch, type Purpose } from './uses.ts';

const iso = (ms: number): string => new Date(ms).toISOString();

/**
 * The certificates of a PEM bundle, in its order.
 *
 * @throws CertificateError when there is none, or one cannot be read.
 */
export function parseCertificates(pem: string): readonly X509Certificate[] {
  const blocks = parsePem(pem).filter(({ label }) => label === 'CERTIFICATE');
  if (blocks.length === 0) throw new CertificateError('no certificate found in the PEM text');
  return blocks.map(({ der: bytes }) => {
    try {
      return new X509Certificate(bytes);
    } catch (error) {
      throw new CertificateError('cannot parse a certificate', { cause: error });
    }
  });
}

/**
 * Rejects a root CA certificate with an unsupported algorithm.
 *
 * @throws CertificateError with SwarmKit's message
 */
export function checkRootAlgorithm(root: X509Certificate): void {
  const oid = partsOf(root).signatureOid;
  if (SIGNATURES[oid] === undefined) {
    throw new CertificateError(`unsupported signature algorithm: ${oid}`);
  }
  signatureOid(root.publicKey);
}

/** @throws CertificateError when the key is not the certificate's. */
export function checkKeyMatches(certificate: X509Certificate, keyPem: string): void {
  let matches = false;
  try {
    matches = certificate.checkPrivateKey(createPrivateKey(keyPem));
  } catch (error) {
    throw new CertificateError('cannot parse the private key', { cause: error });
  }
  if (!matches) throw new CertificateError('certificate key mismatch');
}

/** Issuer and key as node descriptions carry them (NodeTLSInfo): the exact DER bytes. */
export function issuerInfo(
  leaf: X509Certificate,
  issuer: X509Certificate,
): { readonly subject: Uint8Array; readonly publicKey: Uint8Array } {
  return { subject: partsOf(leaf).issuer, publicKey: spkiOf(issuer.publicKey) };
}

/** The validity period, in milliseconds since 1970. */
export function validity(certificate: X509Certificate): {
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
} {
  return {
    notBeforeMs: certificate.validFromDate.getTime(),
    notAfterMs: certificate.validToDate.getTime(),
  };
}

/** `nowMs` if the certificate is valid then, or else the nearer end of its validity period. */
export function nearestValidMs(certificate: X509Certificate, nowMs: number): number {
  const { notBeforeMs, notAfterMs } = validity(certificate);
  return Math.min(Math.max(nowMs, notBeforeMs), notAfterMs);
}

/** The values of one field of a subject, e.g. `OU`. */
export function subjectField(certificate: X509Certificate, field: string): readonly string[] {
  return certificate.subject
    .split('\n')
    .filter((line) => line.startsWith(`${field}=`))
    .map((line) => line.slice(field.length + 1));
}

/** Whether `issuer` signed `certificate` and was allowed to. */
const issued = (certificate: X509Certificate, issuer: X509Certificate): boolean =>
  issuer.ca && certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);

function isCurrent(certificate: X509Certificate, nowMs: number): boolean {
  const { notBeforeMs, notAfterMs } = validity(certificate);
  return notBeforeMs <= nowMs && nowMs <= notAfterMs;
}

/** How many certificates of a chain are considered. Docker's have three during a root CA rotation. */
export const CHAIN_LENGTH_MAX = 8;

/** A certificate on a path from the leaf: `between` counts the intermediates, and `signer` issued the leaf. */
type Link = {
  readonly certificate: X509Certificate;
  readonly between: number;
  readonly signer?: X509Certificate;
};

/**
 * Verifies a path from the first certificate of `chain`, through the others, to one of `roots`, and returns the
 * first one's issuer. With `purpose`, it also checks the key usage.
 *
 * @throws CertificateError for an unknown authority, or an invalid validity period or usage
 */
export function verifyChain(
  chain: readonly X509Certificate[],
  roots: readonly X509Certificate[],
  nowMs: number,
  purpose?: Purpose,
): X509Certificate {
  const [leaf, ...others] = chain.slice(0, CHAIN_LENGTH_MAX);
  if (leaf === undefined) throw new CertificateError('no certificate to verify');
  if (!isCurrent(leaf, nowMs)) {
    throw new CertificateError(
      `certificate (${leaf.validFrom} - ${leaf.validTo}) is not valid at ${iso(nowMs)}`,
      { code: 'CERT_NOT_CURRENT' },
    );
  }
  if (purpose !== undefined) checkHolder(leaf, purpose);
  const unused = new Set(others);
  // Breadth-first. Each certificate is visited once, because a peer could craft an expensive chain.
  const links: Link[] = [{ certificate: leaf, between: 0 }];
  for (const { certificate, between, signer } of links) {
    const vouches = (one: X509Certificate): boolean =>
      isCurrent(one, nowMs) && issued(certificate, one) && mayVouch(one, between, purpose);
    const root = roots.find(vouches);
    if (root !== undefined) return signer ?? root;
    for (const one of unused) {
      if (!vouches(one)) continue;
      unused.delete(one);
      links.push({ certificate: one, between: between + 1, signer: signer ?? one });
    }
  }
  throw new CertificateError('certificate signed by unknown authority', { code: 'CERT_UNTRUSTED' });
}
