/** This node's current identity: root CA, certificate and key. */
import { NodeRole, type NodeTLSInfo } from '../../../shared/wire/gen/types.ts';
import { type Identity, Role } from '../rpc/authorise.ts';
import type { Credentials } from '../rpc/listener.ts';
import { CertificateError } from '../../base/x509/certificates.ts';
import {
  checkKeyMatches,
  issuerInfo,
  nearestValidMs,
  parseCertificates,
  subjectField,
  validity,
} from '../../base/x509/chains.ts';
import type { Headers } from './encrypted-headers.ts';
import type { KeyStore } from './key-files.ts';
import { RootCa } from './root.ts';

/** A node's certificate and its parsed fields. */
export type NodeIdentity = Identity & {
  readonly role: Role;
  readonly credentials: Credentials;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** The TLS information for the node's description. */
  readonly tlsInfo: NodeTLSInfo;
};

const isRole = (text: string): text is Role => text === Role.MANAGER || text === Role.WORKER;

/** Converts a certificate's role to the store's. */
export const nodeRoleOf = (role: Role): NodeRole =>
  role === Role.MANAGER ? NodeRole.MANAGER : NodeRole.WORKER;

/** Converts the store's role to a certificate's. */
export const roleOf = (role: NodeRole): Role =>
  role === NodeRole.MANAGER ? Role.MANAGER : Role.WORKER;

/**
 * Parses a node's certificate, which must verify against `rootPem` and match the key.
 *
 * @throws CertificateError
 */
export function readIdentity(credentials: Credentials, nowMs: number): NodeIdentity {
  const root = RootCa.parse(credentials.rootPem);
  const chain = parseCertificates(credentials.certificatePem);
  const [leaf] = chain;
  if (leaf === undefined) throw new CertificateError('no certificate');
  const issuer = root.verify(chain, nowMs);
  checkKeyMatches(leaf, credentials.keyPem);
  const nodeId = subjectField(leaf, 'CN').at(0) ?? '';
  const organization = subjectField(leaf, 'O').at(0) ?? '';
  const roles = subjectField(leaf, 'OU');
  const role = roles.find(isRole);
  if (nodeId === '' || organization === '' || role === undefined) {
    throw new CertificateError('the node certificate has no node ID, cluster ID or role');
  }
  const { subject, publicKey } = issuerInfo(leaf, issuer);
  return {
    nodeId,
    organization,
    roles,
    role,
    credentials,
    ...validity(leaf),
    tlsInfo: {
      trustRoot: Buffer.from(credentials.rootPem),
      certIssuerSubject: subject,
      certIssuerPublicKey: publicKey,
    },
  };
}

/** Holds the current identity; listeners, clients and the agent's description follow it. */
export class SecurityContext {
  #identity: NodeIdentity;
  readonly #store: KeyStore;
  readonly #listeners = new Set<(identity: NodeIdentity) => void>();

  constructor(identity: NodeIdentity, store: KeyStore) {
    this.#identity = identity;
    this.#store = store;
  }

  get identity(): NodeIdentity {
    return this.#identity;
  }

  get credentials(): Credentials {
    return this.#identity.credentials;
  }

  /** Calls `listener` with every later identity. Returns a function that unsubscribes. */
  watch(listener: (identity: NodeIdentity) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Saves a new certificate and key, with updated headers, and then uses them.
   *
   * @throws CertificateError if the certificate is not for this cluster and this node.
   */
  async renew(
    { certificatePem, keyPem }: Omit<Credentials, 'rootPem'>,
    nowMs: number,
    headers?: (next: NodeIdentity, kept: Headers) => Headers,
  ): Promise<void> {
    const { rootPem } = this.credentials;
    const next = readIdentity({ certificatePem, keyPem, rootPem }, nowMs);
    if (next.nodeId !== this.#identity.nodeId) {
      throw new CertificateError(`the new certificate is for another node: ${next.nodeId}`);
    }
    await this.#store.save(certificatePem, keyPem, headers && ((kept) => headers(next, kept)));
    this.#adopt(next);
  }

  /**
   * Adopts a root that a manager sent, if this node's certificate verifies against it too.
   *
   * @throws CertificateError when it does not.
   */
  async trust(rootPem: string, nowMs: number): Promise<void> {
    if (rootPem === this.credentials.rootPem) return;
    const next = readIdentity({ ...this.credentials, rootPem }, nowMs);
    await this.#store.saveRoot(rootPem);
    this.#adopt(next);
  }

  #adopt(next: NodeIdentity): void {
    this.#identity = next;
    for (const listener of this.#listeners) listener(next);
  }
}

export const REJOIN =
  'run "skein node add ssh://USER@HOST" for this host, or restart the node with --join-addr and ' +
  '--join-token ("skein cluster token worker" on a manager prints both); it keeps its ID';

/** The node's certificate has expired, so renewing it requires a join token. */
export class ExpiredError extends CertificateError {
  readonly identity: NodeIdentity;

  constructor(identity: NodeIdentity, nowMs: number) {
    const day = new Date(identity.notAfterMs).toISOString();
    super(
      `the node certificate expired on ${day}, and this host's clock reads ` +
        `${new Date(nowMs).toISOString()}. If the clock is right, ${REJOIN}`,
    );
    this.identity = identity;
  }
}

/** A clock before this time is certainly wrong, unless the root CA was created with a wrong one. */
export const rootStartMs = (rootPem: string): number =>
  Math.min(...parseCertificates(rootPem).map((root) => validity(root).notBeforeMs));

/**
 * Loads the identity from `store`; `undefined` if this node has none yet.
 *
 * A manager starts even with an expired certificate, and renews it over its own control socket,
 * which needs none. (SwarmKit refuses to start.) Any node starts with one that is not valid yet,
 * unless the clock is also before the start of the root CA.
 *
 * @throws LockedError; ExpiredError on a worker; CertificateError if the files are corrupt or do
 * not match.
 */
export async function loadSecurityContext(
  store: KeyStore,
  nowMs: number,
): Promise<SecurityContext | undefined> {
  const rootPem = await store.loadRoot();
  const stored = await store.load();
  if (rootPem === undefined || stored === undefined) return undefined;
  const { certificatePem, keyPem } = stored;
  const [leaf] = parseCertificates(certificatePem);
  const atMs = leaf && rootStartMs(rootPem) <= nowMs ? nearestValidMs(leaf, nowMs) : nowMs;
  const identity = readIdentity({ certificatePem, keyPem, rootPem }, atMs);
  if (atMs < nowMs && identity.role !== Role.MANAGER) throw new ExpiredError(identity, nowMs);
  return new SecurityContext(identity, store);
}
