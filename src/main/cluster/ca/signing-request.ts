/** Builds cfssl signing requests for external CAs, and verifies the returned certificates. */
import type { Cluster } from '../../../shared/wire/gen/objects.ts';
import { type ExternalCA, ExternalCACAProtocol } from '../../../shared/wire/gen/types.ts';
import {
  CertificateError,
  certificateRequest,
  OID,
  parseRequest,
  partsOf,
} from '../../base/x509/certificates.ts';
import { parseCertificates, subjectField } from '../../base/x509/chains.ts';
import { dnsNames, type NodeName, type RootCa, SignerMissingError } from './root.ts';

/** The signing profile for a root. Node certificates use the CA's default profile. */
const ROOT_PROFILE = 'CA';
const NAME_FIELDS = ['C', 'ST', 'L', 'O', 'OU'] as const;

export type SigningRequest = {
  readonly certificate_request: string;
  readonly hosts: readonly string[] | null;
  readonly subject: {
    readonly CN: string;
    readonly names: readonly Readonly<Partial<Record<(typeof NAME_FIELDS)[number], string>>>[];
  };
  readonly profile: string;
  readonly extensions?: readonly {
    readonly id: string;
    readonly critical: boolean;
    readonly value: string;
  }[];
};

/** The request for a node's certificate. */
export const requestForNode = (csrPem: string, name: NodeName): SigningRequest => ({
  certificate_request: csrPem,
  hosts: dnsNames(name),
  subject: { CN: name.nodeId, names: [{ OU: name.role, O: name.organization }] },
  profile: '',
});

/** The request for the old root's CA to cross-sign the next root. */
export function requestForRoot({ roots, keyPem }: RootCa): SigningRequest {
  const [root] = roots;
  if (root === undefined || keyPem === undefined) throw new SignerMissingError();
  const CN = subjectField(root, 'CN')[0] ?? '';
  return {
    certificate_request: certificateRequest(keyPem, CN),
    hosts: null,
    subject: {
      CN,
      names: NAME_FIELDS.flatMap((field) =>
        subjectField(root, field).map((value) => ({ [field]: value })),
      ),
    },
    profile: ROOT_PROFILE,
    extensions: partsOf(root)
      .extensions.filter(({ oid }) => oid === OID.BASIC_CONSTRAINTS)
      .map(({ oid, isCritical, value }) => ({
        id: oid,
        critical: isCritical,
        value: Buffer.from(value.raw).toString('hex'),
      })),
  };
}

/** @throws CertificateError unless the certificate has this node's name and key, and this root */
export function checkForNode(
  certificatePem: string,
  csrPem: string,
  { nodeId, organization, role }: NodeName,
  { root, nowMs }: { readonly root: RootCa; readonly nowMs: number },
): void {
  const chain = parseCertificates(certificatePem);
  const [leaf] = chain;
  root.verify(chain, nowMs);
  const isTheirs =
    leaf?.publicKey.equals(parseRequest(csrPem).key) === true &&
    subjectField(leaf, 'CN').join() === nodeId &&
    subjectField(leaf, 'O').includes(organization) &&
    subjectField(leaf, 'OU').join() === role;
  if (isTheirs) return;
  throw new CertificateError(
    `the external CA returned a certificate for a different name or key: ${leaf?.subject}`,
  );
}

/** @throws CertificateError unless this is the certificate of `next`, signed by `old` */
export function checkForRoot(
  certificatePem: string,
  next: RootCa,
  old: RootCa,
  nowMs: number,
): void {
  const [vouched] = parseCertificates(certificatePem);
  const [root] = next.roots;
  const isIt =
    vouched !== undefined &&
    root !== undefined &&
    vouched.ca &&
    vouched.publicKey.equals(root.publicKey) &&
    Buffer.compare(partsOf(vouched).subject, partsOf(root).subject) === 0;
  if (!isIt)
    throw new CertificateError(
      'the external CA returned a certificate that does not match the new root CA',
    );
  old.verify([vouched], nowMs);
}

/** Whether both contain the same certificates, ignoring PEM formatting. */
export function isSameRoot(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0 || fingerprints(a) === fingerprints(b);
}

function fingerprints(pem: Uint8Array): string {
  const text = Buffer.from(pem).toString();
  try {
    return parseCertificates(text)
      .map(({ fingerprint256 }) => fingerprint256)
      .join();
  } catch {
    return text; // unparsable, so it matches no fingerprint
  }
}

/** The URLs of the external CAs for the root `caCert`. One that names no root is the cluster's. */
export function urlsFor(
  caCert: Uint8Array,
  { rootCa }: Pick<Cluster, 'rootCa'>,
  externalCas: readonly ExternalCA[],
): readonly string[] {
  return externalCas.flatMap(({ protocol, url, caCert: named }) =>
    protocol === ExternalCACAProtocol.CFSSL &&
    isSameRoot(named.length === 0 ? rootCa.caCert : named, caCert)
      ? [url]
      : [],
  );
}
