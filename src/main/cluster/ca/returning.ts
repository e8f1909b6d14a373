/**
 * Recognizes nodes that return after their certificate expired. They use a join token like a new
 * node, but their CSR names the node and is signed by the key of its last certificate.
 */
import type { KeyObject, X509Certificate } from 'node:crypto';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { Role } from '../rpc/authorise.ts';
import { CertificateError, parseRequest } from '../../base/x509/certificates.ts';
import { parseCertificates, subjectField } from '../../base/x509/chains.ts';
import { lifeOf } from './expiry.ts';

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

/** Whether this is the public key of the node's certificate, or of its CSR if it has none yet. */
export function hasKey({ certificate: { certificate, csr } }: Node, key: KeyObject): boolean {
  if (certificate.length === 0) return parseRequest(textOf(csr)).key.equals(key);
  return parseCertificates(textOf(certificate))[0]?.publicKey.equals(key) === true;
}

/**
 * Whether a certificate is a manager's latest. It is accepted at any date until replaced, because
 * managers that were all down need a quorum before any can renew. This exposes nothing: the disk
 * with its key also has the raft log, which contains the managers' join token.
 */
export function isManagersLast(
  leaf: X509Certificate,
  nodes: { readonly get: (id: string) => Node | undefined },
): boolean {
  const node = nodes.get(subjectField(leaf, 'CN').at(0) ?? '');
  const areManagers =
    node?.role === NodeRole.MANAGER && subjectField(leaf, 'OU').includes(Role.MANAGER);
  return areManagers && hasKey(node, leaf.publicKey);
}

/**
 * Whether a worker may renew with its key alone. It cannot present a certificate that is not valid yet,
 * and the key of one that has not expired gives it no more than that certificate does.
 */
export const needsNoToken = ({ role, certificate }: Node, nowMs: number): boolean =>
  role === NodeRole.WORKER && nowMs <= (lifeOf(certificate.certificate)?.to ?? -Infinity);

/** The known node that `csr` is from, if any. The signer refuses an invalid request later. */
export function returningNode(
  csr: Uint8Array,
  find: (nodeId: string) => Node | undefined,
): Node | undefined {
  try {
    const { key, name } = parseRequest(textOf(csr));
    const node = name === undefined ? undefined : find(name);
    return node !== undefined && hasKey(node, key) ? node : undefined;
  } catch (error) {
    if (error instanceof CertificateError) return undefined;
    throw error;
  }
}
