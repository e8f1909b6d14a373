/**
 * Keeps the tables of a node current while its daemon is away, by posting them to its traffic process (AWAY3). With
 * its last tables, that would serve a database that has failed over, and use addresses that other services have now.
 */
import { hash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { askWhetherRuns, type Container } from '../../../shared/host/peers/container-check.ts';
import {
  type AcceptOffer,
  askForOffer,
  type Writer,
} from '../../../shared/host/peers/lease-renewal.ts';
import type { PeerSession } from '../../../shared/host/peers/peer-session.ts';
import { type PeerIdentity, Peers } from '../../../shared/host/peers/peers.ts';
import { PEER } from '../../../shared/host/peers/peer-limits.ts';
import { postTables } from '../../../shared/host/peers/pushed-tables.ts';
import { LEASE_CALL_MS } from '../../../shared/model/data/volume-failover.ts';
import { meshAddress } from '../../../shared/model/nodes/engines.ts';
import {
  isGivenUp,
  isHeld,
  isRestarting,
  isUnresponsive,
} from '../../../shared/model/nodes/node-status.ts';
import { isTooOld, nodeVersion } from '../../../shared/model/nodes/node-version.ts';
import { hasServingTask } from '../../../shared/model/tasks/task-condition.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { PushedTables } from '../../../shared/wire/gen/routes.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { NodeIdentity } from '../../cluster/ca/security-context.ts';
import type { Log } from '../../log.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { isFenced } from './failed-over.ts';

const TICK_MS = 250;
/** Limits the cost of many dead hosts. */
const NODES_PER_TICK = 8;
const RETRY_MS = 2000;
/** A node refuses the first ones if its daemon has only just stopped. */
const TRIES_AFTER_REMOVAL = 10;
/** Unchanged tables are sent again, for a mesh thread that has restarted. */
const REPEAT_MS = 15_000;
/** The pause after building tables, as a multiple of the time that it took. */
const PAUSE_FACTOR = 20;

export type TablePusherOptions = {
  readonly store: Store;
  readonly identity: () => Pick<NodeIdentity, 'organization' | 'credentials'>;
  /** Rejects unless this manager still leads. */
  readonly confirmTerm: () => Promise<void>;
  readonly tablesOf: (nodeId: string) => Pick<PushedTables, 'routes' | 'networks' | 'edge'>;
  readonly log: Log;
};

type Absent = {
  readonly nodeId: string;
  readonly address: string;
  /** Needed if the node is removed, when the store may no longer have them. */
  readonly taskIds: readonly string[];
  dueMs: number;
  /** When its traffic process last answered, or else when this leader began to ask. */
  answeredMs: number;
  failedMs: number;
  triesAfterRemoval: number;
  sent?: { commits: number; readonly digest: string; readonly untilMs: number };
};

function withdrawnTasks(node: Node, view: View) {
  const replacedTaskIds: string[] = [];
  const fencedTaskIds: string[] = [];
  const served = new Map<string, boolean>();
  for (const row of view.tasks.byNode(node.id)) {
    const isUnwanted = row.state <= TaskState.RUNNING && row.desiredState > TaskState.COMPLETE;
    if (row.state === TaskState.ORPHANED) fencedTaskIds.push(row.id);
    if (!isUnwanted) continue;
    if (!isRestarting(node) && isFenced(row, view)) fencedTaskIds.push(row.id);
    else if (served.getOrInsertComputed(row.serviceId, (id) => hasServingTask(id, view)))
      replacedTaskIds.push(row.id);
  }
  return { replacedTaskIds, fencedTaskIds };
}

export class TablePusher {
  readonly #options: TablePusherOptions;
  readonly #peers = new Peers(() => this.#identity());
  readonly #absent = new Map<string, Absent>();
  #commits = 0;
  #pausedUntilMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #unwatch: (() => void) | undefined;

  constructor(options: TablePusherOptions) {
    this.#options = options;
  }

  start(): void {
    const { store } = this.#options;
    for (const node of store.view((view) => [...view.nodes.all()])) this.#track(node);
    this.#unwatch = store.watch(({ changes }) => {
      this.#commits += 1;
      for (const { kind, action, object } of changes)
        if (kind === 'node') this.#track(object, action === 'remove');
    });
  }

  stop(): void {
    this.#unwatch?.();
    this.#unwatch = undefined;
    this.#absent.clear();
    this.#peers.end();
  }

  /** Asks the traffic process of a node that is away whether a container runs. Undefined without an answer. */
  async runsContainer(
    node: Node,
    container: Container,
    timeoutMs: number,
  ): Promise<boolean | undefined> {
    const session = this.#sessionTo(node);
    return session && askWhetherRuns(session, container, timeoutMs);
  }

  /** Asks it for an offer to renew a writer's lease. */
  async leaseOffer(node: Node, writer: Writer): Promise<AcceptOffer | undefined> {
    const session = this.#sessionTo(node);
    return session && askForOffer(session, writer, LEASE_CALL_MS);
  }

  /** The nodes whose traffic process has the tables of every commit so far. Waits for those that have been answering. */
  async confirmedNodeIds(timeoutMs: number): Promise<string[]> {
    const commits = this.#commits;
    const untilMs = performance.now() + timeoutMs;
    const isConfirmed = ({ sent }: Absent): boolean =>
      sent !== undefined && sent.commits >= commits;
    const isAwaited = (absent: Absent): boolean =>
      !isConfirmed(absent) && absent.failedMs <= absent.answeredMs;
    while (this.#absent.values().some(isAwaited) && performance.now() < untilMs)
      await sleep(TICK_MS);
    return [...this.#absent.values()].filter(isConfirmed).map(({ nodeId }) => nodeId);
  }

  #sessionTo(node: Node): PeerSession | undefined {
    const address = meshAddress(node);
    return address === undefined ? undefined : this.#peers.session({ nodeId: node.id, address });
  }

  #identity(): PeerIdentity {
    const { organization, credentials } = this.#options.identity();
    const { certificatePem: cert, keyPem: key, rootPem: ca } = credentials;
    return { clusterId: organization, context: createSecureContext({ cert, key, ca }) };
  }

  #track(node: Node, isRemoved = false): void {
    const isAway =
      (isUnresponsive(node) || isHeld(node) || isRestarting(node)) && !isTooOld(nodeVersion(node));
    // A node can be removed before the leader has missed its daemon.
    const address = isAway || (isRemoved && !isGivenUp(node)) ? meshAddress(node) : undefined;
    if (address === undefined) return void this.#absent.delete(node.id);
    this.#absent.getOrInsertComputed(node.id, (nodeId) => ({
      nodeId,
      address,
      taskIds: this.#options.store.view((view) => view.tasks.byNode(nodeId).map(({ id }) => id)),
      dueMs: 0,
      answeredMs: performance.now(),
      failedMs: 0,
      triesAfterRemoval: 0,
    }));
    this.#timer ??= setInterval(() => this.#tick(), TICK_MS).unref();
  }

  #tick(): void {
    const nowMs = performance.now();
    if (nowMs < this.#pausedUntilMs) return;
    const due = [...this.#absent.values()]
      .filter(({ sent }) => sent?.commits !== this.#commits || sent.untilMs <= nowMs)
      .filter(({ dueMs }) => dueMs <= nowMs)
      .toSorted((a, b) => a.dueMs - b.dueMs);
    for (const absent of due.slice(0, NODES_PER_TICK)) void this.#update(absent);
    if (this.#absent.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  async #update(absent: Absent): Promise<void> {
    const { store, log } = this.#options;
    const { nodeId } = absent;
    const isRemoved = store.view((view) => view.nodes.get(nodeId) === undefined);
    absent.dueMs = Infinity;
    if (isRemoved) absent.triesAfterRemoval += 1;
    try {
      await this.#push(absent);
      absent.dueMs = performance.now();
      if (isRemoved) this.#absent.delete(nodeId);
    } catch (error) {
      // Usually the host is off, which the node's status reports.
      log.debug({ error, nodeId }, 'cannot send the traffic tables to a node that is down');
      absent.failedMs = performance.now();
      absent.dueMs = absent.failedMs + RETRY_MS;
    }
    if (absent.triesAfterRemoval >= TRIES_AFTER_REMOVAL) this.#absent.delete(nodeId);
  }

  async #push(absent: Absent): Promise<void> {
    const session = this.#peers.session(absent);
    const problem = await session?.connected;
    if (session === undefined || problem !== '') throw new Error(problem);
    // A node that refuses the tables is alive too, and a connection outlasts a host that has lost power.
    if (!(await session.answers(PEER.checkMs))) throw new Error('the node does not respond');
    absent.answeredMs = performance.now();
    await this.#options.confirmTerm();
    if (this.#absent.get(absent.nodeId) !== absent) return;
    const commits = this.#commits;
    const startMs = performance.now();
    const bytes = PushedTables.encode(this.#tablesOf(absent));
    const digest = hash('sha256', bytes);
    const pauseMs = PAUSE_FACTOR * (performance.now() - startMs);
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, startMs) + pauseMs;
    if (absent.sent?.digest === digest && absent.sent.untilMs > startMs) {
      absent.sent.commits = commits;
      return;
    }
    await postTables(session, bytes);
    absent.sent = { commits, digest, untilMs: startMs + REPEAT_MS };
  }

  #tablesOf({ nodeId, taskIds }: Absent): PushedTables {
    const { store, tablesOf } = this.#options;
    const node = store.view((view) => view.nodes.get(nodeId));
    if (node === undefined) return PushedTables.create({ fencedTaskIds: taskIds });
    return { ...tablesOf(nodeId), ...store.view((view) => withdrawnTasks(node, view)) };
  }
}
