/**
 * The CA and NodeCA services, which run on the leader. Anyone can fetch the root CA; a certificate
 * requires a join token or an existing certificate. Requests go through the store to
 * `src/main/orchestration/leader/certificates`.
 */
import type { Env } from '../../../shared/kit/env.ts';
import {
  isPublicIpv4,
  whyNoPublicJoin,
} from '../../../shared/model/networks/network-encryption.ts';
import { hostOf } from '../../../shared/model/nodes/engines.ts';
import type {
  IssueNodeCertificateRequest,
  IssueNodeCertificateResponse,
  NodeCertificateStatusResponse,
} from '../../../shared/wire/gen/ca.ts';
import type { Cluster, Node } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecMembership } from '../../../shared/wire/gen/specs.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import type { Log } from '../../log.ts';
import { type Caller, Role } from '../rpc/authorise.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { type Handlers, implement, type Implementation } from '../rpc/service.ts';
import { type Commit, StoreError } from '../store/transaction.ts';
import { isCreatedBy, isSettled, joiningNode, renewing, roleOfToken } from './core/issuance.ts';
import { needsNoToken, returningNode } from './returning.ts';
import type { CaStore, CaTransaction } from './store.ts';
import { sameToken } from './tokens.ts';

export type AuthorityOptions = {
  readonly store: CaStore;
  readonly clusterId: string;
  readonly env: Env;
  readonly log: Log;
};

const ID_ATTEMPTS = 3;

const invalid = (text = 'InvalidArgument'): RpcError => new RpcError(Code.INVALID_ARGUMENT, text);
const aborted = (text: string): RpcError => new RpcError(Code.ABORTED, text);

type State = 'starting' | 'running' | 'stopped';

/** A call that waits for a node's certificate. */
type Waiter = { readonly check: (node: Node | undefined) => void; readonly end: () => void };

export class CertificateAuthority {
  readonly #options: AuthorityOptions;
  readonly #waiters = new Map<string, Set<Waiter>>();
  #state: State = 'starting';
  #unwatch: (() => void) | undefined;

  constructor(options: AuthorityOptions) {
    this.#options = options;
  }

  /** Starts serving, once this manager leads and the cluster object exists. */
  start(): void {
    this.#unwatch = this.#options.store.watch((commit) => this.#onCommit(commit));
    this.#state = 'running';
  }

  /** Ends all waiting calls. Can be started again. */
  stop(): void {
    this.#state = 'stopped';
    this.#unwatch?.();
    for (const waiters of this.#waiters.values()) for (const waiter of waiters) waiter.end();
  }

  /** For the listeners. */
  get services(): readonly Implementation[] {
    return [implement('CA', this.#ca), implement('NodeCA', this.#nodeCa)];
  }

  readonly #ca: Handlers<'CA'> = {
    GetRootCACertificate: () => ({ certificate: this.#cluster().rootCa.caCert }),
    GetUnlockKey: () => {
      const { unlockKeys, meta } = this.#cluster();
      const own = unlockKeys.find(({ subsystem }) => subsystem === Role.MANAGER);
      return { unlockKey: own?.key ?? new Uint8Array(), version: meta.version };
    },
  };

  readonly #nodeCa: Handlers<'NodeCA'> = {
    IssueNodeCertificate: (request, caller) => this.#issue(request, caller),
    NodeCertificateStatus: ({ nodeId }, _caller, { signal }) => this.#status(nodeId, signal),
  };

  #cluster(): Cluster {
    const { store, clusterId } = this.#options;
    const cluster = store.view((view) => view.clusters.get(clusterId));
    if (cluster === undefined) throw aborted('CA signer is still starting');
    return cluster;
  }

  #mustRun(): void {
    if (this.#state === 'starting') throw aborted('CA signer is still starting');
    if (this.#state === 'stopped') throw aborted('CA signer is stopped');
  }

  async #issue(
    request: IssueNodeCertificateRequest,
    caller: Caller,
  ): Promise<IssueNodeCertificateResponse> {
    if (request.csr.length === 0) throw invalid();
    this.#mustRun();
    const nodeId =
      caller.nodeId === ''
        ? await this.#admit(request, hostOf(caller.remoteAddress))
        : await this.#renew(caller.nodeId, request.csr);
    return { nodeId, nodeMembership: NodeSpecMembership.ACCEPTED };
  }

  async #renew(nodeId: string, csr: Uint8Array): Promise<string> {
    await this.#options.store.update((tx) => {
      const node = tx.nodes.get(nodeId);
      if (node === undefined) {
        const text = `node ${nodeId} not found when attempting to renew certificate`;
        throw new RpcError(Code.NOT_FOUND, text);
      }
      tx.nodes.update(renewing(node, csr));
    });
    return nodeId;
  }

  async #admit(request: IssueNodeCertificateRequest, address: string): Promise<string> {
    const { store, env, log } = this.#options;
    const known = returningNode(request.csr, (id) => store.view((view) => view.nodes.get(id)));
    if (request.token === '' && known !== undefined && needsNoToken(known, env.nowMs())) {
      // Anyone can read the last request, so repeating it must change nothing.
      const isRepeated = Buffer.compare(known.certificate.csr, request.csr) === 0;
      return isRepeated ? known.id : await this.#renew(known.id, request.csr);
    }
    const role = roleOfToken(request.token, this.#cluster(), sameToken);
    if (role === undefined) {
      throw invalid('A valid join token is necessary to join this cluster');
    }
    // A worker token must never yield a manager's certificate.
    if (known !== undefined && (role === NodeRole.MANAGER || known.role === role)) {
      log.info({ node: known.id }, 'a node with an expired certificate is rejoining');
      return await this.#renew(known.id, request.csr);
    }
    for (let attempt = 1; ; attempt += 1) {
      try {
        const id = await store.update((tx) =>
          this.#create(tx, env.newId(), role, { ...request, address }),
        );
        log.info({ node: id, role }, 'a node is joining');
        return id;
      } catch (error) {
        const clash = error instanceof StoreError && error.code === 'EXISTS';
        if (!clash || attempt >= ID_ATTEMPTS) throw error;
      }
    }
  }

  #create(
    tx: CaTransaction,
    id: string,
    role: NodeRole,
    { csr, availability, address }: IssueNodeCertificateRequest & { readonly address: string },
  ): string {
    // A node repeats its request if the response was lost, as in an election.
    for (const node of tx.nodes.find('joining', 'true')) {
      if (!isCreatedBy(node, role, csr)) continue;
      // The write makes this response wait for a commit, like the first.
      tx.nodes.update(node);
      return node.id;
    }
    const cluster = tx.clusters.get(this.#options.clusterId);
    if (cluster === undefined) throw aborted('CA signer is still starting');
    const why = isPublicIpv4(address) && whyNoPublicJoin(cluster.spec, tx.networks.all());
    // A joining node does not retry after this code.
    if (why) throw new RpcError(Code.PERMISSION_DENIED, `cannot add ${address}: ${why}`);
    tx.nodes.create(joiningNode(id, { role, csr, availability }, cluster));
    return id;
  }

  #status(nodeId: string, signal: AbortSignal): Promise<NodeCertificateStatusResponse> {
    if (nodeId === '') throw invalid();
    this.#mustRun();
    return new Promise((resolve, reject) => {
      const done = (): void => {
        this.#forget(nodeId, waiter);
        signal.removeEventListener('abort', waiter.end);
      };
      const waiter: Waiter = {
        check: (node) => {
          if (node !== undefined && !isSettled(node)) return;
          done();
          if (node === undefined) reject(new RpcError(Code.NOT_FOUND, 'NotFound'));
          else resolve({ status: node.certificate.status, certificate: node.certificate });
        },
        end: () => {
          done();
          reject(aborted('CA signer is stopped'));
        },
      };
      this.#remember(nodeId, waiter);
      signal.addEventListener('abort', waiter.end);
      waiter.check(this.#options.store.view((view) => view.nodes.get(nodeId)));
    });
  }

  #remember(nodeId: string, waiter: Waiter): void {
    const waiters = this.#waiters.get(nodeId) ?? new Set();
    this.#waiters.set(nodeId, waiters.add(waiter));
  }

  #forget(nodeId: string, waiter: Waiter): void {
    const waiters = this.#waiters.get(nodeId);
    waiters?.delete(waiter);
    if (waiters?.size === 0) this.#waiters.delete(nodeId);
  }

  #onCommit({ changes }: Commit): void {
    if (this.#waiters.size === 0) return;
    for (const change of changes) {
      if (change.kind !== 'node') continue;
      const node = change.action === 'remove' ? undefined : change.object;
      for (const waiter of this.#waiters.get(change.object.id) ?? []) waiter.check(node);
    }
  }
}
