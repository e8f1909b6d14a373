/** The leader's controller of address records. `plan` judges the entry nodes, and `reconcile` updates one host. */
import { backoffMs } from '../../../shared/kit/backoff.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { entryNodeTest } from '../../../shared/model/routes/https-settings.ts';
import { found } from '../../../shared/rpc/refusals.ts';
import type { DnsNodeFailures, WithdrawDnsNodeResponse } from '../../../shared/wire/gen/dns.ts';
import { ClusterSpec, NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import type { Enqueue } from '../../cluster/store/controller.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { DnsTerm } from './context.ts';
import {
  type Candidate,
  healthOf,
  nextFailures,
  servedAddresses,
  type Targets,
  targetsOf,
} from './core/targets.ts';
import { hostStatuses, managedHosts, nodeFailures, providerFor } from './stored.ts';
import { syncHost } from './sync-host.ts';
import { NameLocks } from './zone.ts';

/** The nodes' reports of their listeners are not in the store. */
const PLAN_MS = 1000;
/** Finds changes that others made, and credentials that no longer work. */
const RECHECK_MS = 600_000;
const RETRY = { firstMs: 1000, maxMs: 60_000 };
const WITHDRAWN_MS = 60_000;

export class AddressRecords {
  readonly term: DnsTerm;
  readonly locks = new NameLocks();
  #targets: Targets = { stable: [], recovering: [], unknown: [] };
  /** The hosts that have been enqueued since the targets or their providers changed. */
  readonly #hosts = new Map<string, { readonly revision: string | undefined; retries: number }>();
  /** Until when, by node ID. */
  readonly #withdrawn = new Map<string, number>();

  constructor(term: DnsTerm) {
    this.term = term;
  }

  /** Resolves with the time of the next plan. */
  async plan(enqueue: Enqueue): Promise<number | undefined> {
    const { store, env } = this.term;
    const managed = store.view(managedHosts);
    const candidates = managed.size === 0 ? new Map<string, Candidate>() : await this.#candidates();
    await this.#saveFailures(candidates);
    const targets = targetsOf([...candidates.values()], env.nowMs());
    if (!deepEqual(targets, this.#targets)) this.#hosts.clear();
    this.#targets = targets;
    for (const host of this.#hosts.keys()) if (!managed.has(host)) this.#hosts.delete(host);
    for (const host of managed) {
      const revision = store.view((view) => providerFor(view, host))?.revision;
      if (this.#hosts.get(host)?.revision === revision) continue;
      this.#hosts.set(host, { revision, retries: 0 });
      enqueue(host);
    }
    return managed.size === 0 ? undefined : env.nowMs() + PLAN_MS;
  }

  /** Resolves with the time of the host's next check. */
  async reconcile(host: string): Promise<number | undefined> {
    const state = this.#hosts.get(host);
    if (state === undefined) return undefined;
    const status = await this.locks.run(host, () => syncHost(this.term, host, () => this.#targets));
    state.retries = status === 'ok' || status === 'no-nodes' ? 0 : state.retries + 1;
    return (
      this.term.env.nowMs() +
      (state.retries === 0 ? RECHECK_MS : backoffMs(RETRY, state.retries - 1))
    );
  }

  /** The next plan enqueues the host. */
  recheck(host: string): void {
    this.#hosts.delete(host);
  }

  async withdraw(nodeId: string): Promise<WithdrawDnsNodeResponse> {
    const { store, env } = this.term;
    const node = found(
      store.view((view) => view.nodes.get(nodeId)),
      'node',
      nodeId,
    );
    if (node.spec.availability !== NodeSpecAvailability.DRAIN)
      this.#withdrawn.set(nodeId, env.nowMs() + WITHDRAWN_MS);
    // Nodes behind one load balancer share their address.
    const shared = Object.values(
      targetsOf([...(await this.#candidates()).values()], env.nowMs()),
    ).flat();
    const own = servedAddresses(node, undefined).filter((each) => !shared.includes(each));
    const hosts = own.length === 0 ? [] : store.view(hostStatuses);
    return {
      // An owned address may have been added since the records were read.
      hosts: hosts.filter(({ addresses, owned, status }) =>
        [...addresses, ...(status === 'conflict' ? [] : owned)].some((each) => own.includes(each)),
      ),
      cachedMs: Math.ceil(
        Math.max(0, ...hosts.map(({ cachedUntilMs }) => cachedUntilMs - env.nowMs())),
      ),
    };
  }

  /** The entry nodes, by ID. */
  async #candidates(): Promise<Map<string, Candidate>> {
    const { store, env, entryNodes } = this.term;
    const reports = new Map((await entryNodes()).map((report) => [report.nodeId, report]));
    const nowMs = Math.floor(env.nowMs());
    for (const [id, untilMs] of this.#withdrawn) if (untilMs <= nowMs) this.#withdrawn.delete(id);
    return store.view((view) => {
      const isEntry = entryNodeTest([...view.clusters.all()][0]?.spec ?? ClusterSpec.create());
      const old = new Map(nodeFailures.all(view).map(({ value }) => [value.nodeId, value]));
      const candidates = new Map<string, Candidate>();
      for (const node of view.nodes.all()) {
        if (isEngineNode(node) || !isEntry(node)) continue;
        const { id } = node;
        const health = this.#withdrawn.has(id) ? 'excluded' : healthOf(node, reports.get(id));
        const failures = nextFailures(id, old.get(id), health, nowMs);
        candidates.set(id, { health, failures, addresses: servedAddresses(node, reports.get(id)) });
      }
      return candidates;
    });
  }

  /** They are stored, so that an election does not end a node's probation. */
  async #saveFailures(candidates: ReadonlyMap<string, Candidate>): Promise<void> {
    const { store, env } = this.term;
    const old = new Map(
      store.view((view) => nodeFailures.all(view)).map((each) => [each.value.nodeId, each]),
    );
    const next = (nodeId: string): DnsNodeFailures | undefined => candidates.get(nodeId)?.failures;
    const changed = [...new Set([...old.keys(), ...candidates.keys()])].filter(
      (nodeId) => !deepEqual(old.get(nodeId)?.value, next(nodeId)),
    );
    if (changed.length === 0) return;
    await store.batch(changed, (tx: Transaction, nodeId) => {
      const [id, value] = [old.get(nodeId)?.id ?? env.newId(), next(nodeId)];
      if (value === undefined) nodeFailures.remove(tx, id);
      else if (old.has(nodeId)) nodeFailures.update(tx, id, value);
      else nodeFailures.create(tx, id, value);
    });
  }
}
