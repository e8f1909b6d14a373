/**
 * Pure functions for authenticating and authorising callers.
 *
 * A caller is a verified certificate, an identity that a manager forwards in metadata, or
 * anonymous. Only this cluster's certificates are accepted, except those of removed nodes. A
 * manager's certificate is treated as a worker's once the store has the node as a worker.
 */
import type { X509Certificate } from 'node:crypto';
import type { PeerCertificate } from 'node:tls';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { Method } from '../../../shared/rpc/service.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';

export const Role = { MANAGER: 'swarm-manager', WORKER: 'swarm-worker' } as const;
export type Role = (typeof Role)[keyof typeof Role];

/** The identity in a certificate. */
export type Identity = {
  /** Common name. Empty for an anonymous caller. */
  readonly nodeId: string;
  /** First organization: the cluster id. */
  readonly organization: string;
  /** Organizational units: `swarm-manager`, `swarm-worker`. */
  readonly roles: readonly string[];
};

/** The caller of a handler. `nodeId` is set whenever the method requires a role. */
export type Caller = Identity & {
  /** `ip:port` of the original caller, even if the call was forwarded. */
  readonly remoteAddress: string;
  /** The call came over this node's control socket, and has this node's identity. */
  readonly local: boolean;
  /** The `host:port` that a calling manager advertises. */
  readonly listensAt?: string;
  /** Node ID of the manager that forwarded the call. */
  readonly forwardedBy: string | undefined;
  /** The name of the API token that the call was authorised for. */
  readonly token?: string | undefined;
};

/** The remote end of a connection. */
export type Peer = {
  readonly identity: Identity | undefined;
  readonly address: string;
  /** As in {@link Caller.token}. */
  readonly token?: string | undefined;
};

/** The forwarding metadata of a request; see `forwardedFrom`. */
export type Forwarded = {
  readonly nodeId: string | undefined;
  readonly organization: string | undefined;
  readonly roles: readonly string[];
  readonly remoteAddress: string;
};

/** Optional exceptions to certificate verification, from the cluster's records. */
export type Records = {
  /**
   * Whether this exact certificate was issued to a node. A node that was down during a root
   * rotation has none from the new root.
   */
  readonly isOnRecord?: ((leaf: X509Certificate) => boolean) | undefined;
  /** Whether to accept the certificate although it has expired or is not valid yet. */
  readonly ignoresDates?: ((leaf: X509Certificate) => boolean) | undefined;
};

export type Policy = Records & {
  /** The cluster id, which every certificate names as its organization. */
  readonly organization: string;
  /** True for a node that was removed from the cluster. */
  readonly isRemoved: (nodeId: string) => boolean;
  /** True for a node that is a worker in this manager's store; false for an unknown node. */
  readonly isWorker?: ((nodeId: string) => boolean) | undefined;
};

/**
 * Managers' calls that are authorised by the certificate alone. A manager that is behind may not know of a
 * promotion yet, and needs these calls to catch up. A demoted manager learns of its removal through them.
 */
const BY_CERTIFICATE_ALONE: ReadonlySet<string> = new Set(
  [
    ...Object.values(SERVICES.Raft),
    ...Object.values(SERVICES.Replication),
    SERVICES.Health.Check,
    SERVICES.RaftMembership.Join,
    SERVICES.Operations.Status,
    SERVICES.Operations.ListFeatures,
  ].map(({ path }) => path),
);

const NOBODY: Identity = { nodeId: '', organization: '', roles: [] };

function list(value: string | readonly string[] | undefined): readonly string[] {
  if (value === undefined) return [];
  return typeof value === 'string' ? [value] : value;
}

/** The identity in a verified certificate; `undefined` if it has no CN and no O. */
export function identityOf(certificate: PeerCertificate): Identity | undefined {
  const subject: Partial<Record<string, string | string[]>> = { ...certificate.subject };
  const nodeId = list(subject['CN']).at(0) ?? '';
  const organization = list(subject['O']).at(0) ?? '';
  if (nodeId === '' && organization === '') return undefined;
  return { nodeId, organization, roles: list(subject['OU']) };
}

/** The header of {@link Caller.listensAt}. */
export const LISTENS_AT = 'skein-listens-at';

/** Reads one header of a request: all its values. */
export type Header = (name: string) => readonly string[];

/** The forwarding metadata, if there is any: exactly one `forwarded_cert: true`. */
export function forwardedFrom(header: Header): Forwarded | undefined {
  const marks = header('forwarded_cert');
  if (marks.length !== 1 || marks[0] !== 'true') return undefined;
  return {
    nodeId: header('forwarded_cert_cn').at(0),
    organization: header('forwarded_cert_org').at(0),
    // Node joins repeated headers; a role holds no comma.
    roles: header('forwarded_cert_ou').flatMap((roles) => roles.split(/,\s*/).filter(Boolean)),
    remoteAddress: header('remote_addr').at(0) ?? '',
  };
}

const denied = (text: string): RpcError => new RpcError(Code.PERMISSION_DENIED, text);

/** Formats a string list as Go does. */
const goList = (items: readonly string[]): string => `[${items.join(' ')}]`;

function direct(
  identity: Identity | undefined,
  roles: readonly string[],
  policy: Policy,
): Identity {
  if (identity === undefined) throw denied('no client certificates in request');
  if (!identity.roles.some((role) => roles.includes(role))) {
    throw denied(`Permission denied: remote certificate not part of OUs: ${goList(roles)}`);
  }
  if (policy.isRemoved(identity.nodeId)) {
    throw denied(`Permission denied: node ${identity.nodeId} was removed from swarm`);
  }
  if (identity.organization !== policy.organization) {
    throw denied(
      `Permission denied: remote certificate not part of organization: ${policy.organization}`,
    );
  }
  return identity;
}

function stillManager<T extends Identity>(identity: T, policy: Policy): T {
  if (policy.isWorker?.(identity.nodeId) !== true) return identity;
  throw denied(`Permission denied: node ${identity.nodeId} is no longer a manager`);
}

/** Runs a check, and prefixes its refusal with `outer`. */
function within(outer: string, check: () => Identity): Identity {
  try {
    return check();
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    throw denied(`Permission denied: ${outer}: ${error.goText}`);
  }
}

function relayed(forwarded: Forwarded, roles: readonly string[], policy: Policy): Identity {
  const { nodeId, organization } = forwarded;
  if (!nodeId || !organization || forwarded.roles.length === 0) {
    throw denied('Permission denied: missing information in forwarded request');
  }
  if (!forwarded.roles.some((role) => roles.includes(role))) {
    throw denied(`Permission denied: unauthorized forwarded role, expecting: ${goList(roles)}`);
  }
  if (organization !== policy.organization) {
    throw denied(`Permission denied: organization mismatch, expecting: ${policy.organization}`);
  }
  // SwarmKit omits this check, so a removed node could call through a follower.
  if (policy.isRemoved(nodeId)) {
    throw denied(`Permission denied: node ${nodeId} was removed from swarm`);
  }
  return { nodeId, organization, roles: forwarded.roles };
}

/**
 * Authorises the manager that forwards a call.
 *
 * @throws RpcError PermissionDenied if the peer may not forward calls.
 */
export function authoriseForwarder(peer: Peer, policy: Policy): Identity {
  return within('unauthorized forwarder role', () =>
    stillManager(direct(peer.identity, [Role.MANAGER], policy), policy),
  );
}

/**
 * Authorises the caller of a method that requires one of `roles`.
 *
 * @throws RpcError PermissionDenied, with SwarmKit's text.
 */
export function authorise(
  peer: Peer,
  forwarded: Forwarded | undefined,
  roles: readonly string[],
  policy: Policy,
): Caller {
  if (forwarded === undefined) {
    const identity = within('unauthorized peer role', () => direct(peer.identity, roles, policy));
    return { ...identity, remoteAddress: peer.address, local: false, forwardedBy: undefined };
  }
  const forwarder = authoriseForwarder(peer, policy);
  const identity = relayed(forwarded, roles, policy);
  const remoteAddress = forwarded.remoteAddress || peer.address;
  return { ...identity, remoteAddress, local: false, forwardedBy: forwarder.nodeId };
}

/**
 * As {@link authorise}, and the caller of a method for managers must still be one.
 *
 * @throws RpcError PermissionDenied
 */
export function authoriseCall(
  peer: Peer,
  forwarded: Forwarded | undefined,
  { path, roles }: Pick<Method, 'path' | 'roles'>,
  policy: Policy,
): Caller {
  const caller = authorise(peer, forwarded, roles, policy);
  if (roles.includes(Role.WORKER) || BY_CERTIFICATE_ALONE.has(path)) return caller;
  return stillManager(caller, policy);
}

/** The manager that forwarded a call, if it is authorised to. */
function forwarderOf(peer: Peer, policy: Policy): Identity | undefined {
  try {
    return authoriseForwarder(peer, policy);
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    return undefined;
  }
}

/** The caller of a public method: its identity if that is valid, or else anonymous. */
export function recognise(peer: Peer, forwarded: Forwarded | undefined, policy: Policy): Caller {
  try {
    return authorise(peer, forwarded, Object.values(Role), policy);
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
  }
  const forwarder = forwarded === undefined ? undefined : forwarderOf(peer, policy);
  const from = forwarder === undefined ? undefined : forwarded?.remoteAddress;
  return {
    ...NOBODY,
    remoteAddress: from ?? peer.address,
    local: false,
    forwardedBy: forwarder?.nodeId,
  };
}
