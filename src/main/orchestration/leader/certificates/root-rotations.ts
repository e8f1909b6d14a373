/**
 * Moves every node to a certificate from the newest root CA, then completes the rotation.
 *
 * A worker that is down does not block the rotation; it renews when it returns. A manager does,
 * because the other managers could no longer authenticate it.
 */
import type { Cluster, Node } from '../../../../shared/wire/gen/objects.ts';
import {
  IssuanceStatusState as State,
  NodeRole,
  NodeStatusState,
} from '../../../../shared/wire/gen/types.ts';
import { askedToRenew } from '../../../cluster/ca/core/issuance.ts';
import { type Issuer, isOf, isRecordOf, issuerOf, rotated } from '../../../cluster/ca/rotation.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Enqueue,
} from '../../../cluster/store/controller.ts';

const ROTATION = {
  /** Maximum concurrent renewals. */
  atATime: 30,
  /** Time for a node to renew and report before its place goes to another. */
  waitLimitMs: 15_000,
  everyMs: 3000,
} as const;

/** The key for all nodes; every other key is a node ID. */
const ALL = 'all';

const isDownWorker = ({ status, role }: Node): boolean =>
  status.state === NodeStatusState.DOWN && role === NodeRole.WORKER;

/** Whether the node has a certificate and no pending renewal. */
const isIssued = ({ certificate }: Node): boolean => certificate.status.state === State.ISSUED;

export class RootRotations implements Controller {
  readonly name = 'root rotations';
  readonly ignoresTasks = true;
  readonly #leading: Leading;
  /** By node ID: when it was last asked to renew under the new root CA. */
  readonly #askedMs = new Map<string, number>();
  #issuer: { readonly rootCa: Cluster['rootCa']; readonly issuer: Issuer } | undefined;

  constructor(leading: Leading) {
    this.#leading = leading;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    for (const change of changes) {
      if (change.kind === 'cluster') enqueue(ALL);
      if (change.kind !== 'node') continue;
      if (change.action === 'remove') enqueue(ALL);
      else if (change.action === 'create' || isNews(change.old, change.object)) {
        enqueue(change.object.id);
      }
    }
  }

  reconcile(key: string, enqueue: Enqueue): Reconciliation {
    return key === ALL ? this.#reconcileAll() : this.#reconcileNode(key, enqueue);
  }

  #cluster(): Cluster | undefined {
    return this.#leading.store.head((view) => [...view.clusters.all()].at(0));
  }

  /** Parsed once, because every node that connects is compared with it. */
  #issuerOf({ rootCa }: Cluster): Issuer {
    if (this.#issuer?.rootCa !== rootCa) this.#issuer = { rootCa, issuer: issuerOf(rootCa) };
    return this.#issuer.issuer;
  }

  /** During a rotation nodes renew in batches; otherwise a returning node renews immediately. */
  *#reconcileNode(nodeId: string, enqueue: Enqueue): Reconciliation {
    const cluster = this.#cluster();
    if (cluster === undefined) return undefined;
    if (cluster.rootCa.rootRotation !== undefined) {
      enqueue(ALL);
      return undefined;
    }
    const node = this.#leading.store.head((view) => view.nodes.get(nodeId));
    if (node === undefined || !isIssued(node) || isOf(node, this.#issuerOf(cluster))) {
      return undefined;
    }
    // Skip a node that has been issued the certificate but has not reported it yet.
    if (!isRecordOf(node, cluster.rootCa)) yield (tx) => tx.nodes.update(askedToRenew(node));
    return undefined;
  }

  *#reconcileAll(): Reconciliation {
    const cluster = this.#cluster();
    if (cluster?.rootCa.rootRotation === undefined) return undefined;
    const behind = this.#behind(this.#issuerOf(cluster));
    if (behind.every(isDownWorker)) {
      yield (tx) =>
        tx.clusters.update({ ...cluster, rootCa: rotated(cluster.rootCa, cluster.fips) });
      this.#askedMs.clear();
      const away = behind.map(({ id }) => id);
      this.#leading.log.info({ away }, 'root CA rotation completed');
      return undefined;
    }
    const next = this.#next(behind.filter((node) => !isDownWorker(node)));
    if (next.length > 0) {
      yield (tx) => {
        for (const node of next) tx.nodes.update(askedToRenew(node));
      };
    }
    return this.#leading.env.nowMs() + ROTATION.everyMs;
  }

  /** The nodes to ask now, least recently asked first. */
  #next(behind: readonly Node[]): readonly Node[] {
    const nowMs = this.#leading.env.nowMs();
    const askedMs = ({ id }: Node): number => this.#askedMs.get(id) ?? -Infinity;
    const waiting = behind.filter((node) => askedMs(node) + ROTATION.waitLimitMs <= nowMs);
    const next = waiting
      .filter(isIssued)
      .toSorted((a, b) => (askedMs(a) === askedMs(b) ? 0 : askedMs(a) - askedMs(b)))
      .slice(0, Math.max(0, ROTATION.atATime - (behind.length - waiting.length)));
    for (const { id } of next) this.#askedMs.set(id, nowMs);
    return next;
  }

  /** Nodes without a certificate from this issuer. */
  #behind(issuer: Issuer): readonly Node[] {
    const { store } = this.#leading;
    return store.head((view) => [...view.nodes.all()].filter((node) => !isOf(node, issuer)));
  }
}

/** Whether a node update affects the rotation; most do not. */
const isNews = (old: Node, { description, status }: Node): boolean =>
  old.description?.tlsInfo !== description?.tlsInfo || old.status.state !== status.state;
