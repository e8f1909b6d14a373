/**
 * What a certificate may be used for, by what stands in it (RFC 5280, section 4.2).
 *
 * Whatever limits a certificate in a way that is not known here ends the trust in it, as the RFC wants.
 */
import type { X509Certificate } from 'node:crypto';
import {
  CertificateError,
  type Extension,
  OID,
  partsOf,
  SIGNATURES,
  signatureOid,
} from './certificates.ts';
import * as der from './core/der.ts';

/** The side of a TLS connection that shows the certificate, by the object identifier of that use. */
export const Purpose = { SERVER: OID.SERVER_AUTH, CLIENT: OID.CLIENT_AUTH } as const;
export type Purpose = (typeof Purpose)[keyof typeof Purpose];

/** Extensions that are obeyed here or by node:crypto. Others do not matter unless they are critical. */
const OBEYED: ReadonlySet<string> = new Set([
  OID.KEY_USAGE,
  OID.BASIC_CONSTRAINTS,
  OID.EXTENDED_KEY_USAGE,
  OID.SUBJECT_ALTERNATIVE_NAME,
]);

/** In the first byte of the key usage. */
const HANDSHAKE_BITS = {
  [Purpose.CLIENT]: 0b1000_1000, // digitalSignature, keyAgreement
  [Purpose.SERVER]: 0b1010_1000, // and keyEncipherment
} as const;

/** The extensions, when nothing in them limits the certificate in an unknown way and its keys are strong. */
function extensionsOf(certificate: X509Certificate): readonly Extension[] {
  const { extensions, signatureOid: signedBy } = partsOf(certificate);
  if (SIGNATURES[signedBy] === undefined) {
    throw new CertificateError(`unsupported signature algorithm: ${signedBy}`);
  }
  signatureOid(certificate.publicKey);
  const seen = new Set<string>();
  for (const { oid, isCritical } of extensions) {
    const isLimit = oid === OID.NAME_CONSTRAINTS || (isCritical && !OBEYED.has(oid));
    if (isLimit) throw new CertificateError(`unsupported certificate constraint: ${oid}`);
    if (seen.has(oid)) throw new CertificateError(`duplicate certificate extension ${oid}`);
    seen.add(oid);
  }
  return extensions;
}

/** Without a list of uses there is no limit. */
const isFor = ({ keyUsage }: X509Certificate, purpose: Purpose): boolean =>
  // Node gives none for a certificate without, whatever its types say.
  (keyUsage as readonly string[] | undefined)?.includes(purpose) ?? true;

/** @throws CertificateError when the certificate's holder may not show it for `purpose`. */
export function checkHolder(certificate: X509Certificate, purpose: Purpose): void {
  const usage = extensionsOf(certificate).find(({ oid }) => oid === OID.KEY_USAGE);
  // Behind a byte that counts the unused bits.
  const bits = usage === undefined ? 0xff : (usage.value.content[1] ?? 0);
  if (isFor(certificate, purpose) && (bits & HANDSHAKE_BITS[purpose]) !== 0) return;
  const side = purpose === Purpose.CLIENT ? 'client' : 'server';
  throw new CertificateError(`the certificate is not valid for a TLS ${side}`);
}

/** How many certificates may stand between an authority's and the last one. */
function betweenMax(extensions: readonly Extension[]): number {
  const constraints = extensions.find(({ oid }) => oid === OID.BASIC_CONSTRAINTS);
  if (constraints === undefined) return 0;
  const limit = der.children(constraints.value).find(({ tag }) => tag === der.Tag.INTEGER);
  return limit === undefined ? Infinity : Number(`0x${Buffer.from(limit.content).toString('hex')}`);
}

/** `betweenMax` by authority, so that the root is not parsed again for each connection. */
const limits = new WeakMap<X509Certificate, number>();

/** Whether an authority's certificate counts for a leaf with so many others between them. */
export function mayVouch(
  authority: X509Certificate,
  between: number,
  purpose: Purpose | undefined,
): boolean {
  if (purpose !== undefined && !isFor(authority, purpose)) return false;
  return (
    between <= limits.getOrInsertComputed(authority, () => betweenMax(extensionsOf(authority)))
  );
}
