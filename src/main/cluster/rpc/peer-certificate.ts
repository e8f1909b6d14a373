/**
 * Verifies TLS peer certificates. Clients and servers both use only this code.
 *
 * OpenSSL's verdict is ignored. While Docker rotates a cluster's root CA, nodes present the new
 * root cross-signed by the old one. Both have the same name, so OpenSSL mistakes it for a
 * self-signed certificate and stops building the chain.
 */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { CertificateError } from '../../base/x509/certificates.ts';
import { CHAIN_LENGTH_MAX, nearestValidMs, verifyChain } from '../../base/x509/chains.ts';
import { checkHolder, Purpose } from '../../base/x509/uses.ts';
import type { Records } from './authorise.ts';

/** The presented chain, leaf first. */
function shown(leaf: X509Certificate): readonly X509Certificate[] {
  const chain: X509Certificate[] = [];
  let next: X509Certificate | undefined = leaf;
  while (next !== undefined && chain.length < CHAIN_LENGTH_MAX) {
    chain.push(next);
    next = next.issuerCertificate;
  }
  return chain;
}

function verify(
  leaf: X509Certificate,
  roots: readonly X509Certificate[],
  purpose: Purpose,
  { ignoresDates }: Records,
): X509Certificate {
  const nowMs = Date.now();
  const validMs = nearestValidMs(leaf, nowMs);
  const atMs = validMs !== nowMs && ignoresDates?.(leaf) === true ? validMs : nowMs;
  try {
    verifyChain(shown(leaf), roots, atMs, purpose);
    return leaf;
  } catch (error) {
    if (error instanceof CertificateError) throw error;
    throw new CertificateError('cannot parse a certificate', { cause: error });
  }
}

/**
 * The client's verified certificate after the handshake; undefined if it presented none.
 *
 * @throws CertificateError if the certificate is not trusted.
 */
export function clientCertificate(
  socket: TLSSocket,
  roots: readonly X509Certificate[],
  records: Records = {},
): X509Certificate | undefined {
  const leaf = socket.getPeerX509Certificate();
  if (leaf === undefined) return undefined;
  try {
    return verify(leaf, roots, Purpose.CLIENT, records);
  } catch (error) {
    const isCurrent =
      leaf.validFromDate.getTime() <= Date.now() && Date.now() <= leaf.validToDate.getTime();
    if (!isCurrent || records.isOnRecord?.(leaf) !== true) throw error;
    checkHolder(leaf, Purpose.CLIENT);
    return leaf;
  }
}

/** @throws CertificateError unless the server's certificate is trusted and valid for `name`. */
export function checkServer(
  socket: TLSSocket,
  roots: readonly X509Certificate[],
  name: string,
  records: Records = {},
): void {
  const leaf = socket.getPeerX509Certificate();
  if (leaf === undefined) throw new CertificateError('the server presented no certificate');
  verify(leaf, roots, Purpose.SERVER, records);
  const isIt = isIP(name) === 0 ? leaf.checkHost(name) : leaf.checkIP(name);
  if (isIt !== undefined) return;
  throw new CertificateError(`the certificate is for ${leaf.subjectAltName}, not for ${name}`);
}
