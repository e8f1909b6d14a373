/** X.509 for web sites: a root that is limited to some domains, server certificates, and requests for them. */
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  X509Certificate,
} from 'node:crypto';
import {
  attribute,
  authorityOf,
  extension,
  issue,
  KEY_USAGE,
  keyIdOf,
  OID,
  partsOf,
  signed,
  spkiOf,
} from './certificates.ts';
import * as der from './core/der.ts';

const DAY_MS = 86_400_000;
const EXTENSION_REQUEST = '1.2.840.113549.1.9.14';
const DIGITAL_SIGNATURE = der.bits(Uint8Array.of(0b1000_0000), 7);
const SERVER_USE = extension(OID.EXTENDED_KEY_USAGE, der.sequence(der.oid(OID.SERVER_AUTH)));

type Validity = { readonly notBeforeMs: number; readonly notAfterMs: number };

const dnsName = (name: string): Buffer => der.implicit(2, Buffer.from(name));

/** Critical, because the subject is empty: a host name can be longer than a common name may be. */
const alternativeNames = (hosts: readonly string[]): Buffer =>
  extension(OID.SUBJECT_ALTERNATIVE_NAME, der.sequence(...hosts.map(dnsName)), true);

/** A self-signed root for servers in these domains. It can certify no IP address and no other CA. */
export function constrainedRoot(
  keyPem: string,
  commonName: string,
  domains: readonly string[],
  valid: Validity,
): string {
  const key = createPrivateKey(keyPem);
  const name = der.sequence(attribute(OID.COMMON_NAME, commonName));
  const spki = spkiOf(createPublicKey(key));
  // An address and a mask of zeros, for IPv4 and for IPv6.
  const everyAddress = [8, 32].map((bytes) => der.sequence(der.implicit(7, new Uint8Array(bytes))));
  const constraints = der.sequence(
    der.explicit(0, ...domains.map((domain) => der.sequence(dnsName(domain)))),
    der.explicit(1, ...everyAddress),
  );
  const noIntermediates = der.sequence(der.boolean(true), der.integer(Uint8Array.of(0)));
  const extensions = [
    extension(OID.KEY_USAGE, der.bits(KEY_USAGE.ROOT.bits, KEY_USAGE.ROOT.unused), true),
    SERVER_USE,
    extension(OID.BASIC_CONSTRAINTS, noIntermediates, true),
    extension(OID.SUBJECT_KEY_ID, der.octets(keyIdOf(spki))),
    extension(OID.NAME_CONSTRAINTS, constraints, true),
  ];
  return issue({ issuer: name, subject: name, spki, ...valid, extensions }, key);
}

export function siteCertificate(
  keyPem: string,
  hosts: readonly string[],
  valid: Validity,
  issuer: { readonly certificatePem: string; readonly keyPem: string },
): string {
  const parent = partsOf(new X509Certificate(issuer.certificatePem));
  const spki = spkiOf(createPublicKey(keyPem));
  const extensions = [
    extension(OID.KEY_USAGE, DIGITAL_SIGNATURE, true),
    SERVER_USE,
    extension(OID.BASIC_CONSTRAINTS, der.sequence(), true),
    ...authorityOf(parent),
    alternativeNames(hosts),
  ];
  const draft = { issuer: parent.subject, subject: der.sequence(), spki, ...valid, extensions };
  return issue(draft, createPrivateKey(issuer.keyPem));
}

/** A self-signed certificate that is valid for no real host, and its new key. */
export function fallbackCertificate(nowMs: number): { cert: string; key: string } {
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const name = der.sequence(attribute(OID.COMMON_NAME, 'Skein fallback certificate'));
  const valid = { notBeforeMs: nowMs - DAY_MS, notAfterMs: nowMs + 3650 * DAY_MS };
  const extensions = [SERVER_USE, alternativeNames(['fallback.invalid'])];
  const draft = { issuer: name, subject: name, spki: spkiOf(publicKey), ...valid, extensions };
  return {
    cert: issue(draft, privateKey),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
  };
}

/** A certificate request for the host, in DER. */
export function siteRequest(keyPem: string, host: string): Buffer {
  const key = createPrivateKey(keyPem);
  const extensions = der.tlv(der.Tag.SET, der.sequence(alternativeNames([host])));
  const body = der.sequence(
    der.integer(Uint8Array.of(0)),
    der.sequence(),
    spkiOf(createPublicKey(key)),
    der.explicit(0, der.sequence(der.oid(EXTENSION_REQUEST), extensions)),
  );
  return signed(body, key);
}

/** The certificate's identifier in ACME renewal information (RFC 9773); undefined without an authority key ID. */
export function renewalIdOf(chainPem: string): string | undefined {
  const leaf = new X509Certificate(chainPem);
  const authority = partsOf(leaf).extensions.find(({ oid }) => oid === OID.AUTHORITY_KEY_ID);
  const keyId = authority && der.children(authority.value).find(({ tag }) => tag === 0x80);
  if (keyId === undefined) return undefined;
  const serial = der.readDer(der.integer(Buffer.from(leaf.serialNumber, 'hex')));
  return [keyId, serial].map(({ content }) => Buffer.from(content).toString('base64url')).join('.');
}
