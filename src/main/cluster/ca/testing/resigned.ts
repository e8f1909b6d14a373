/** Certificates that no signer here would make, for tests of who believes them. */
import { createPrivateKey, sign, X509Certificate } from 'node:crypto';
import * as der from '../../../base/x509/core/der.ts';
import { formatPem } from '../../../base/x509/core/pem.ts';

const EXTENSIONS_TAG = 0xa3;

/** An extension as it stands in a certificate. */
export function extension(oid: string, value: Uint8Array, isCritical = false): Uint8Array {
  return der.sequence(der.oid(oid), der.boolean(isCritical), der.octets(value));
}

/**
 * The same certificate signed by another P-256 key, and with `added` in place of its extensions of those
 * kinds. A root that is signed so by the one before it is what Docker shows while it replaces a root.
 */
export function resigned(
  certificatePem: string,
  signerKeyPem: string,
  added: Readonly<Record<string, Uint8Array>> = {},
): string {
  const { raw } = new X509Certificate(certificatePem);
  const [body, algorithm] = der.children(der.readDer(raw));
  const fields = der.children(der.expectTag(body, der.Tag.SEQUENCE)).map((field) => {
    if (field.tag !== EXTENSIONS_TAG) return field.raw;
    const [list] = der.children(field);
    const kept = der
      .children(der.expectTag(list, der.Tag.SEQUENCE))
      .filter((one) => added[der.readOid(der.children(one)[0])] === undefined);
    const extensions = [...kept.map((one) => one.raw), ...Object.values(added)];
    return der.explicit(3, der.sequence(...extensions));
  });
  const next = der.sequence(...fields);
  const signature = sign('sha256', next, createPrivateKey(signerKeyPem));
  const parts = [next, der.expectTag(algorithm, der.Tag.SEQUENCE).raw, der.bits(signature)];
  return formatPem('CERTIFICATE', der.sequence(...parts));
}
