/** Pure state transitions of a node's stored certificate. */
import { type Cluster, Node } from '../../../../shared/wire/gen/objects.ts';
import {
  type NodeSpecAvailability,
  NodeSpecMembership,
} from '../../../../shared/wire/gen/specs.ts';
import { IssuanceStatusState as State, NodeRole } from '../../../../shared/wire/gen/types.ts';

/** Whether the signer has work: a renewal, or a new node that was accepted. */
export function needsCertificate(node: Node): boolean {
  const { state } = node.certificate.status;
  if (state === State.RENEW) return true;
  return state === State.PENDING && node.spec.membership === NodeSpecMembership.ACCEPTED;
}

/** Whether a request has been answered. ROTATE means issued, but due for renewal. */
export function isSettled(node: Node): boolean {
  const { state } = node.certificate.status;
  return state === State.ISSUED || state === State.FAILED || state === State.ROTATE;
}

/** A node that joins, as it is first stored. */
export function joiningNode(
  id: string,
  request: {
    readonly role: NodeRole;
    readonly csr: Uint8Array;
    readonly availability: NodeSpecAvailability;
  },
  cluster: Cluster,
): Node {
  const { role, csr, availability } = request;
  return Node.create({
    id,
    role,
    spec: { desiredRole: role, membership: NodeSpecMembership.ACCEPTED, availability },
    certificate: { csr, cn: id, role, status: { state: State.PENDING } },
    vxlanUdpPort: cluster.vxlanUdpPort,
  });
}

/** Whether `node` was created by this join request, and has not connected since. */
export function isCreatedBy(node: Node, role: NodeRole, csr: Uint8Array): boolean {
  if (node.description !== undefined || node.role !== role) return false;
  return Buffer.compare(node.certificate.csr, csr) === 0;
}

/** The node with a request for a new certificate, for the role it has now. */
export function renewing(node: Node, csr: Uint8Array): Node {
  return {
    ...node,
    certificate: {
      role: node.role,
      csr,
      status: { state: State.RENEW, err: '' },
      // The old certificate identifies the node until it is replaced.
      certificate: node.certificate.certificate,
      cn: node.id,
    },
  };
}

/** The node with its signed certificate. */
export function issued(node: Node, certificate: Uint8Array): Node {
  const status = { state: State.ISSUED, err: '' } as const;
  return { ...node, certificate: { ...node.certificate, certificate, status } };
}

/** Marks the node to request a new certificate. */
export function askedToRenew(node: Node): Node {
  const status = { state: State.ROTATE, err: '' } as const;
  return { ...node, certificate: { ...node.certificate, status } };
}

/** Records why the node's certificate is delayed. */
export function waiting(node: Node, err: string): Node {
  const { status } = node.certificate;
  if (status.err === err) return node;
  return { ...node, certificate: { ...node.certificate, status: { ...status, err } } };
}

/** Records why the node's request was refused. */
export function refused(node: Node, err: string): Node {
  return { ...node, certificate: { ...node.certificate, status: { state: State.FAILED, err } } };
}

/** The role that a join token grants; `undefined` if it is not one of the cluster's tokens. */
export function roleOfToken(
  token: string,
  cluster: Cluster,
  same: (given: string, wanted: string) => boolean,
): NodeRole | undefined {
  const { manager, worker } = cluster.rootCa.joinTokens;
  if (same(token, manager)) return NodeRole.MANAGER;
  if (same(token, worker)) return NodeRole.WORKER;
  return undefined;
}
