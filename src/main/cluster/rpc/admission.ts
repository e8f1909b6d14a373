/** How each kind of listener identifies its callers: by certificate over TCP, and as this node on the control socket. */
import type { X509Certificate } from 'node:crypto';
import type { PeerCertificate } from 'node:tls';
import { subjectField } from '../../base/x509/chains.ts';
import {
  authoriseCall,
  forwardedFrom,
  type Identity,
  identityOf,
  LISTENS_AT,
  type Peer,
  type Policy,
  recognise,
  Role,
} from './authorise.ts';
import { type Gate, headerOf, type RawCall } from './calls.ts';

/** The node that opened a link, and when its certificate expires. */
export type LinkPeer = {
  readonly nodeId: string;
  readonly expiresMs: number;
  readonly isWorker: boolean;
};

export type Admission = Pick<Gate, 'admit' | 'screen'> &
  Pick<Policy, 'isRemoved'> & {
    /** The node of this cluster that a verified certificate names, if any. */
    readonly nodeOf: (certificate: X509Certificate | undefined) => LinkPeer | undefined;
  };

/** `ip:port` as Go writes it. */
function goAddress(peer: string): string {
  const colon = peer.lastIndexOf(':');
  const host = peer.slice(0, colon).replace(/^::ffff:(?=\d+\.)/, '');
  return host.includes(':') ? `[${host}]${peer.slice(colon)}` : `${host}${peer.slice(colon)}`;
}

/** Peers by the certificate object, of which every connection has exactly one. */
const peers = new WeakMap<PeerCertificate, Peer>();

export function peerOf(call: RawCall): Peer {
  const certificate = call.getAuthContext().sslPeerCertificate;
  const known = certificate && peers.get(certificate);
  if (known !== undefined) return known;
  const address = goAddress(call.getPeer());
  const peer = { identity: certificate && identityOf(certificate), address };
  if (certificate !== undefined) peers.set(certificate, peer);
  return peer;
}

/** Authorises TCP calls by the method's roles. A public method only identifies its caller. */
function admitCall(policy: Policy): Gate['admit'] {
  return (call, method) => {
    const peer = peerOf(call);
    const header = headerOf(call);
    const forwarded = forwardedFrom(header);
    const caller =
      method.roles.length === 0
        ? recognise(peer, forwarded, policy)
        : authoriseCall(peer, forwarded, method, policy);
    const [listensAt] = header(LISTENS_AT);
    return listensAt === undefined ? caller : { ...caller, listensAt };
  };
}

function nodeByCertificate({ organization }: Policy): Admission['nodeOf'] {
  return (certificate) => {
    if (certificate === undefined) return undefined;
    const nodeId = subjectField(certificate, 'CN').at(0) ?? '';
    const roles = subjectField(certificate, 'OU');
    const isNode = nodeId !== '' && (roles.includes(Role.WORKER) || roles.includes(Role.MANAGER));
    if (!isNode || subjectField(certificate, 'O').at(0) !== organization) return undefined;
    return {
      nodeId,
      expiresMs: certificate.validToDate.getTime(),
      isWorker: !roles.includes(Role.MANAGER),
    };
  };
}

export function admitByCertificate(policy: Policy): Admission {
  const admit = admitCall(policy);
  const screen: Gate['screen'] = (call, method) => {
    if (method.roles.length === 0) return;
    const { identity } = peerOf(call);
    // A manager's call may be forwarded, or depend on a promotion that only the leader knows of.
    const mayPass =
      identity !== undefined &&
      (identity.roles.includes(Role.MANAGER) || method.roles.includes(Role.WORKER)) &&
      !policy.isRemoved(identity.nodeId);
    if (!mayPass) admit(call, method);
  };
  return { admit, screen, nodeOf: nodeByCertificate(policy), isRemoved: policy.isRemoved };
}

/** Every call over the control socket is this node's own. */
export const admitAsSelf = (
  self: () => Identity & { readonly remoteAddress: string },
): Admission => ({
  admit: () => ({ ...self(), local: true, forwardedBy: undefined }),
  nodeOf: () => ({ nodeId: self().nodeId, expiresMs: Infinity, isWorker: false }),
  isRemoved: () => false,
});
