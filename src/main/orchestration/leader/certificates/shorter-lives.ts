/** Makes nodes renew certificates whose lifetime exceeds the cluster's current setting. */
import { X509Certificate } from 'node:crypto';
import type { Cluster, Node } from '../../../../shared/wire/gen/objects.ts';
import { IssuanceStatusState as State } from '../../../../shared/wire/gen/types.ts';
import { durationMs } from '../../../../shared/model/time.ts';
import { validity } from '../../../base/x509/chains.ts';
import { askedToRenew } from '../../../cluster/ca/core/issuance.ts';
import { nodeLifeMs } from '../../../cluster/ca/root.ts';
import { urlsFor } from '../../../cluster/ca/signing-request.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Enqueue,
} from '../../../cluster/store/controller.ts';

/** The key for all nodes; every other key is a node ID. */
const ALL = 'all';

/** Delay between nodes, so that a large cluster does not renew all at once. */
const PACE_MS = 100;
/** Validity periods are rounded to whole minutes or seconds. */
const ROUNDING_MS = 60_000;

const hasCertificate = ({ certificate }: Node): boolean =>
  certificate.status.state === State.ISSUED && certificate.certificate.length > 0;

export class ShorterLives implements Controller {
  readonly name = 'shorter lives';
  readonly ignoresTasks = true;
  readonly #leading: Leading;
  /** By node ID: the scheduled time of its renewal. */
  readonly #turns = new Map<string, number>();
  #lastTurnMs = 0;

  constructor(leading: Leading) {
    this.#leading = leading;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    for (const change of changes) {
      if (change.action === 'remove') continue;
      if (change.kind === 'cluster') {
        if (change.action === 'create' || isNews(change.old, change.object)) enqueue(ALL);
      } else if (change.kind === 'node') {
        const { id, certificate } = change.object;
        if (change.action === 'create' || change.old.certificate !== certificate) enqueue(id);
      }
    }
  }

  *reconcile(key: string, enqueue: Enqueue): Reconciliation {
    const { store, env } = this.#leading;
    if (key === ALL) {
      for (const { id } of store.head((view) => [...view.nodes.all()])) enqueue(id);
      return undefined;
    }
    const { node, cluster } = store.head((view) => ({
      node: view.nodes.get(key),
      cluster: [...view.clusters.all()].at(0),
    }));
    if (node === undefined || cluster === undefined || !livesTooLong(node, cluster)) {
      this.#turns.delete(key);
      return undefined;
    }
    const turnMs = this.#turnOf(key);
    if (env.nowMs() < turnMs) return turnMs;
    this.#turns.delete(key);
    yield (tx) => tx.nodes.update(askedToRenew(node));
    return undefined;
  }

  #turnOf(nodeId: string): number {
    const turnMs =
      this.#turns.get(nodeId) ?? Math.max(this.#leading.env.nowMs(), this.#lastTurnMs + PACE_MS);
    this.#turns.set(nodeId, turnMs);
    this.#lastTurnMs = Math.max(this.#lastTurnMs, turnMs);
    return turnMs;
  }
}

function isNews({ spec: { caConfig: old } }: Cluster, { spec: { caConfig } }: Cluster): boolean {
  const isOther = durationMs(old.nodeCertExpiry) !== durationMs(caConfig.nodeCertExpiry);
  return isOther || old.externalCas.length !== caConfig.externalCas.length;
}

function livesTooLong(node: Node, cluster: Cluster): boolean {
  const { caConfig } = cluster.spec;
  // An external CA chooses certificate lifetimes itself.
  const isOutside = urlsFor(cluster.rootCa.caCert, cluster, caConfig.externalCas).length > 0;
  if (isOutside || !hasCertificate(node)) return false;
  const { notBeforeMs, notAfterMs } = validity(new X509Certificate(node.certificate.certificate));
  const desiredMs = nodeLifeMs(durationMs(caConfig.nodeCertExpiry));
  return notAfterMs - notBeforeMs > desiredMs + ROUNDING_MS;
}
