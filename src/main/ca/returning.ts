/**
 * Nodes that were away until their certificate expired: they can't show it any more, and come with a join
 * token like somebody new. What tells them from one is the request: it names the node, and the key of the
 * certificate that was last made for that node has signed it.
 */
import type { KeyObject, X509Certificate } from 'node:crypto';
import type { Node } from '../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../shared/wire/gen/types.ts';
import { Role } from '../rpc/authorise.ts';
import { CertificateError, parseRequest } from '../x509/certificates.ts';
import { parseCertificates, subjectField } from '../x509/chains.ts';

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

/** Of the node's certificate, or of the request for one that is not made yet. */
function keyOf({ certificate: { certificate, csr } }: Node): KeyObject | undefined {
  if (certificate.length === 0) return parseRequest(textOf(csr)).key;
  return parseCertificates(textOf(certificate))[0]?.publicKey;
}

/**
 * Whether an expired certificate is a manager's last one. It counts until there is another: managers that all
 * slept have to find each other before any can be renewed. Nothing is lost by that, since the disk that has its
 * key has the log too, and in it what lets managers in.
 */
export function isManagersLast(
  leaf: X509Certificate,
  nodes: { readonly get: (id: string) => Node | undefined },
): boolean {
  const node = nodes.get(subjectField(leaf, 'CN').at(0) ?? '');
  const areManagers =
    node?.role === NodeRole.MANAGER && subjectField(leaf, 'OU').includes(Role.MANAGER);
  return areManagers && keyOf(node)?.equals(leaf.publicKey) === true;
}

/** The node that asks by `csr`, if it is a known one; a request that is no good is the signer's to refuse. */
export function returningNode(
  csr: Uint8Array,
  find: (nodeId: string) => Node | undefined,
): Node | undefined {
  try {
    const { key, name } = parseRequest(textOf(csr));
    const node = name === undefined ? undefined : find(name);
    return node !== undefined && keyOf(node)?.equals(key) === true ? node : undefined;
  } catch (error) {
    if (error instanceof CertificateError) return undefined;
    throw error;
  }
}
