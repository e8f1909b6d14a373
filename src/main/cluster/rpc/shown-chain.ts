/**
 * Builds the certificate chain to present in a TLS handshake.
 *
 * Given only a leaf, OpenSSL looks up and verifies its issuer among the trusted roots on every
 * handshake, which costs more than a signature check. Given the issuer too, it sends the same bytes
 * without that work.
 */
import { X509Certificate } from 'node:crypto';

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;

/** `certificatePem` (leaf first), plus the issuing root from `rootPem` if it is only a leaf. */
export function shownChain(certificatePem: string, rootPem: string): string {
  const [leafPem, intermediatePem] = certificatePem.match(CERTIFICATE) ?? [];
  if (leafPem === undefined || intermediatePem !== undefined) return certificatePem;
  const leaf = new X509Certificate(leafPem);
  const issuerPem = rootPem.match(CERTIFICATE)?.find((pem) => {
    const root = new X509Certificate(pem);
    // During a rotation, two roots have the same name.
    return leaf.checkIssued(root) && leaf.verify(root.publicKey);
  });
  return issuerPem === undefined ? certificatePem : `${leafPem}\n${issuerPem}\n`;
}
