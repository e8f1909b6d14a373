/**
 * Online rotation of the root CA.
 *
 * Until every node has a certificate from the new root, all keep trusting the old one, which
 * cross-signs the new one. A node presents the cross-signed certificate with its own, so peers that
 * trust either root accept it.
 */
import { X509Certificate } from 'node:crypto';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { RootCA } from '../../../shared/wire/gen/types.ts';
import { Role } from '../rpc/authorise.ts';
import { CertificateError, partsOf, spkiOf } from '../../base/x509/certificates.ts';
import { parseCertificates, subjectField } from '../../base/x509/chains.ts';
import { parsePem } from '../../base/x509/core/pem.ts';
import { crossSigned } from './cross-sign.ts';
import { RootCa } from './root.ts';
import { newJoinToken, rootHash } from './tokens.ts';

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
const isNone = (bytes: Uint8Array): boolean => bytes.length === 0;

/** The next root, with its cross-signed certificate if the cluster lacks the old root's key. */
export type Successor = { readonly root: RootCa; readonly vouched?: string | undefined };

/** Starts a rotation. @throws CertificateError if the next root cannot be cross-signed */
export function rotatingTo(rootCa: RootCA, { root: next, vouched }: Successor): RootCA {
  const isMute = vouched === undefined && isNone(rootCa.caKey);
  if (isMute) throw new CertificateError('no valid signer found');
  const old = { certificatePem: textOf(rootCa.caCert), keyPem: textOf(rootCa.caKey) };
  return {
    ...rootCa,
    rootRotation: {
      caCert: Buffer.from(next.certificatePem),
      caKey: Buffer.from(next.keyPem ?? ''),
      crossSignedCaCert: Buffer.from(vouched ?? crossSigned(next.certificatePem, old)),
    },
  };
}

/** Completes a rotation. Everything derived from the old root, such as join tokens, is replaced. */
export function rotated(rootCa: RootCA, fips: boolean): RootCA {
  const { rootRotation, lastForcedRotation } = rootCa;
  if (rootRotation === undefined) return rootCa;
  const { caCert, caKey } = rootRotation;
  const rootPem = textOf(caCert);
  return RootCA.create({
    caCert,
    caKey,
    caCertHash: rootHash(rootPem),
    joinTokens: { worker: newJoinToken(rootPem, fips), manager: newJoinToken(rootPem, fips) },
    lastForcedRotation,
  });
}

/** The root that signs node certificates, and the chain to append to them. */
export type Signing = { readonly root: RootCa; readonly chain: string };

/**
 * @param held the leader's certificate chain. Its cross-signed certificate is passed on for as long
 * as managers have it, because nodes that were down return trusting only the old root
 */
export function signingOf({ rootRotation, caCert, caKey }: RootCA, held: string): Signing {
  const { caCert: cert, caKey: key } = rootRotation ?? { caCert, caKey };
  const root = RootCa.parse(textOf(cert), isNone(key) ? undefined : textOf(key));
  if (rootRotation !== undefined) return { root, chain: textOf(rootRotation.crossSignedCaCert) };
  const vouched = parsePem(held)
    .slice(1)
    .map(({ der }) => new X509Certificate(der))
    .filter((one) => root.roots.some((r) => !r.raw.equals(one.raw) && isSameKey(r, one)));
  return { root, chain: vouched.map(String).join('') };
}

const isSameKey = (a: X509Certificate, b: X509Certificate): boolean =>
  a.publicKey.equals(b.publicKey);

/** The issuer that nodes' certificates should have. */
export type Issuer = { readonly subject: Uint8Array; readonly publicKey: Uint8Array };

export function issuerOf({ rootRotation, caCert }: RootCA): Issuer {
  const [root] = parseCertificates(textOf(rootRotation?.caCert ?? caCert));
  if (root === undefined) throw new CertificateError('the cluster has no root CA');
  return { subject: partsOf(root).subject, publicKey: spkiOf(root.publicKey) };
}

/** Whether the node reports a certificate from this issuer. */
export function isOf({ description }: Node, { subject, publicKey }: Issuer): boolean {
  const reported = description?.tlsInfo;
  if (reported === undefined) return false;
  const { certIssuerSubject, certIssuerPublicKey } = reported;
  return (
    Buffer.compare(certIssuerSubject, subject) === 0 &&
    Buffer.compare(certIssuerPublicKey, publicKey) === 0
  );
}

/** Whether the node's last issued certificate was signed by the current root. */
export function isRecordOf({ certificate }: Node, { caCert }: RootCA): boolean {
  if (isNone(certificate.certificate)) return false;
  const [leaf] = parseCertificates(textOf(certificate.certificate));
  const roots = parseCertificates(textOf(caCert));
  return leaf !== undefined && roots.some(({ publicKey }) => leaf.verify(publicKey));
}

/**
 * Whether this is a worker's last issued certificate, which identifies a worker that was down
 * during a rotation. Only its holder can present it, even if the old root's key has leaked.
 */
export function isOnRecord(
  leaf: X509Certificate,
  nodes: { readonly get: (id: string) => Node | undefined },
): boolean {
  const node = nodes.get(subjectField(leaf, 'CN').at(0) ?? '');
  if (node === undefined || !subjectField(leaf, 'OU').includes(Role.WORKER)) return false;
  const [recorded] = parsePem(textOf(node.certificate.certificate));
  return recorded !== undefined && leaf.raw.equals(recorded.der);
}
