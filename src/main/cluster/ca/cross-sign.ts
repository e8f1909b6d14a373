/** Cross-signs a root CA, so that peers that trust the signer also trust its certificates. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import {
  algorithm,
  authorityOf,
  OID,
  partsOf,
  signatureOid,
  signed,
} from '../../base/x509/certificates.ts';
import * as der from '../../base/x509/core/der.ts';
import { formatPem } from '../../base/x509/core/pem.ts';

const VERSION_TAG = 0xa0;
const EXTENSIONS_TAG = 0xa3;

export type Signer = { readonly certificatePem: string; readonly keyPem: string };

/** The extensions, with the authority key ID replaced by the new signer's. */
function extensionsFor(field: der.DerNode, authority: readonly Uint8Array[]): Uint8Array {
  const [list] = der.children(field);
  const kept = der
    .children(der.expectTag(list, der.Tag.SEQUENCE))
    .filter((one) => der.readOid(der.children(one)[0]) !== OID.AUTHORITY_KEY_ID);
  return der.explicit(3, der.sequence(...kept.map(({ raw }) => raw), ...authority));
}

/** A root's certificate with the same key, name and validity, signed by `signer`. */
export function crossSigned(rootPem: string, signer: Signer): string {
  const key = createPrivateKey(signer.keyPem);
  const parent = partsOf(new X509Certificate(signer.certificatePem));
  const [body] = der.children(der.readDer(new X509Certificate(rootPem).raw));
  const fields = der.children(der.expectTag(body, der.Tag.SEQUENCE));
  const version = fields[0]?.tag === VERSION_TAG ? 1 : 0;
  const parts = fields.map((field, at) => {
    if (at === version + 1) return algorithm(signatureOid(key));
    if (at === version + 2) return parent.subject;
    return field.tag === EXTENSIONS_TAG ? extensionsFor(field, authorityOf(parent)) : field.raw;
  });
  return formatPem('CERTIFICATE', signed(der.sequence(...parts), key));
}
