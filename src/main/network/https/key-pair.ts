/** Reads a certificate chain and its key, from a user or an authority. */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import { whyOf } from '../../../shared/kit/why.ts';
import type { IssuedCertificate } from '../../../shared/wire/gen/certificates.ts';
import { CertificateError } from '../../base/x509/certificates.ts';
import { formatPem, parsePem } from '../../base/x509/core/pem.ts';

const ALGORITHMS = new Set('rsa rsa-pss prime256v1 secp384r1 secp521r1 ed25519 ed448'.split(' '));

function attempt<T>(problem: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new CertificateError(`${problem}: ${whyOf(error)}`, { cause: error });
  }
}

function keyIn(text: string): KeyObject {
  const block = parsePem(text).find(({ label }) => label.endsWith('PRIVATE KEY'));
  if (block === undefined)
    throw new CertificateError('the key file contains no private key in PEM format');
  if (block.label.startsWith('ENCRYPTED') || 'DEK-Info' in block.headers) {
    throw new CertificateError('the key is encrypted; decrypt it with "openssl pkey -in FILE"');
  }
  return attempt('the key is malformed', () => createPrivateKey(formatPem(block.label, block.der)));
}

/** OpenSSL loads other keys too, but every handshake then fails. */
function checkAlgorithm({ asymmetricKeyType: type, asymmetricKeyDetails }: KeyObject): void {
  const algorithm = asymmetricKeyDetails?.namedCurve ?? type ?? 'unknown';
  if (ALGORITHMS.has(algorithm)) return;
  throw new CertificateError(
    `TLS clients do not support ${algorithm} keys; use RSA, or ECDSA with P-256 or P-384`,
  );
}

export function certificatesIn(text: string): X509Certificate[] {
  const blocks = parsePem(text).filter(({ label }) => label === 'CERTIFICATE');
  if (blocks.length < text.split('BEGIN CERTIFICATE-').length - 1) {
    throw new CertificateError('a certificate in the file is damaged or incomplete; copy it again');
  }
  if (blocks.length === 0) {
    throw new CertificateError('the certificate file contains no certificate in PEM format');
  }
  return blocks.map(({ der }) =>
    attempt('a certificate is malformed', () => new X509Certificate(der)),
  );
}

/** Each certificate is followed by its issuer, as TLS 1.2 requires. Any others come last. */
function inChainOrder(leaf: X509Certificate, all: readonly X509Certificate[]): X509Certificate[] {
  const chain = new Set([leaf]);
  for (const each of chain) {
    const issuer = all.find((other) => !chain.has(other) && each.checkIssued(other));
    if (issuer !== undefined) chain.add(issuer);
  }
  return [...new Set([...chain, ...all])];
}

/** Node quotes a name that contains a comma, and escapes the comma, so splitting is safe. */
export const dnsNamesOf = ({ subjectAltName = '' }: X509Certificate): string[] =>
  subjectAltName
    .split(', ')
    .flatMap((name) => /^DNS:([\w*.-]+)$/.exec(name)?.[1]?.toLowerCase() ?? []);

export function issuerOf({ issuer }: X509Certificate): string {
  // Node has no text for an empty name.
  const fields = (issuer || '').split('\n');
  return ['O=', 'CN=']
    .flatMap((prefix) => fields.find((each) => each.startsWith(prefix))?.slice(prefix.length) ?? [])
    .join(' ');
}

/**
 * The certificate of the key becomes the first of the chain. Other text, such as a key in the same file, is dropped.
 *
 * @throws CertificateError if a TLS server cannot use the pair
 */
export function readKeyPair(chainText: string, keyText: string): IssuedCertificate {
  const certificates = certificatesIn(chainText);
  const key = keyIn(keyText);
  checkAlgorithm(key);
  const leaf = certificates.find((each) => each.checkPrivateKey(key));
  if (leaf === undefined) throw new CertificateError('the key does not belong to the certificate');
  const names = dnsNamesOf(leaf);
  if (names.length === 0) {
    throw new CertificateError('the certificate has no DNS name in its subject alternative names');
  }
  const chainPem = inChainOrder(leaf, certificates).map(String).join('');
  const keyPem = key.export({ type: 'pkcs8', format: 'pem' });
  attempt('TLS cannot use the certificate', () =>
    createSecureContext({ cert: chainPem, key: keyPem }),
  );
  return {
    chainPem,
    keyPem,
    names,
    issuer: issuerOf(leaf),
    notBeforeMs: Math.max(0, leaf.validFromDate.getTime()),
    notAfterMs: Math.max(0, leaf.validToDate.getTime()),
    directory: '',
  };
}
