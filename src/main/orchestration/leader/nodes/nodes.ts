/**
 * The nodes controller. It tracks sessions and heartbeats, which the dispatcher reports, and writes
 * node statuses. Heartbeats cause no writes unless a node connects or is lost.
 */
import {
  isGivenUp,
  isHeld,
  isRestarting,
  NODE_MESSAGE,
  type StopReason,
} from '../../../../shared/model/nodes/node-status.ts';
import { engineOutageOf } from '../../../../shared/model/nodes/engine-outage.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { hasEnded, isWanted } from '../../../../shared/model/states.ts';
import { durationMs } from '../../../../shared/model/time.ts';
import type { Cluster, Node } from '../../../../shared/wire/gen/objects.ts';
import {
  type NodeDescription,
  NodeRole,
  NodeStatusState,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import type { Turns } from '../../../base/kit/turns.ts';
import { writeAwaited } from '../../../cluster/store/awaited-nodes.ts';
import type { AwaitedNodes, Change, Transaction } from '../../../cluster/store/transaction.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Enqueue,
  Write,
} from '../../../cluster/store/controller.ts';
import { canRunTasks } from '../../../../shared/model/placement/facts.ts';
import { describedNode, isDownForEngine, isKeptWithoutEngine } from './core/engine-status.ts';
import { RESPONSIVE_TIME, ResponsiveTime } from './core/responsive-time.ts';
import { Holds } from './core/holds.ts';
import { type Evidence, NODES, Registry } from './core/registry.ts';
import { Registrations } from './registrations.ts';
import { Returns } from './returns.ts';

/** The key of the periodic tick. */
const TIME = '';
/** The key for nodes that wait for others to return. */
const RETURNS = '*';
/** The key for awaited nodes that are late. */
const LATE = '?';
/** Per heartbeat period in a cluster of one node, whose heartbeats need no network. */
const TICKS_ALONE = 5;
/** Tasks orphaned per write. */
const AT_ONCE = 100;

const { UNKNOWN, DOWN, DISCONNECTED } = NodeStatusState;

/** Inputs that show whether this manager can receive heartbeats, and whether a node can send them. */
export type Reachability = {
  /** This manager's own node. */
  readonly nodeId: string;
  /** Whether any caller is queued, or was recently. */
  readonly callersWait: () => boolean;
  /** The nodes whose hosts have stopped answering their peers. */
  readonly silentHosts?: () => ReadonlySet<string>;
  /** The node of the previous leader, while raft cannot reach it. */
  readonly lostLeader?: () => string | undefined;
  /** Also the monotonic clock; `Env`'s jumps when the host resumes or its time is set. */
  readonly turns: Turns;
  /** Replaces `NODES.largeAbove` for HBT14, because the clusters of simulations are small. */
  readonly largeAbove?: number;
};

export class Nodes implements Controller {
  readonly name = 'nodes';
  readonly ignoresTasks = true;
  readonly #leading: Leading;
  readonly #reachability: Reachability;
  readonly #registry = new Registry();
  readonly #responsive = new ResponsiveTime();
  readonly #awaited: AwaitedNodes;
  /** When this term began, until its late nodes are written as UNKNOWN. Undefined if they are written at once. */
  #awaitsSinceMs: number | undefined;
  readonly #registrations: Registrations;
  readonly #holds = new Holds();
  readonly #returns: Returns;
  /** The nodes that can be given tasks, as committed. */
  readonly #usable = new Set<string>();
  readonly #keptWithoutEngine = new Set<string>();
  /** How many other nodes were sending heartbeats at the last tick. */
  #responsiveNodes = 0;
  #tickedMs: number;
  #pauseMs: number = RESPONSIVE_TIME.tickMs;

  constructor(leading: Leading, reachability: Reachability) {
    this.#leading = leading;
    this.#reachability = reachability;
    this.#awaited = leading.store.awaitNodes();
    this.#registrations = new Registrations(leading.store, this.#awaited, reachability.turns);
    this.#returns = new Returns(leading.store);
    this.#tickedMs = reachability.turns.nowMs();
    if (this.#isLarge) this.#awaitsSinceMs = this.#responsiveMs();
  }

  /**
   * A small cluster writes UNKNOWN at once (HBT15), which costs it little. Without that write, followers show an awaited
   * node as READY, and a stopping follower misses its return and waits for the full time of NODE23.
   */
  get #isLarge(): boolean {
    const { largeAbove = NODES.largeAbove } = this.#reachability;
    return this.#leading.store.view((view) => view.nodes.size) > largeAbove;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    for (const change of changes) {
      if (change.kind === 'cluster' && change.action !== 'remove') {
        this.#registry.setPeriod(heartbeatPeriodMs(change.object));
        enqueue(TIME);
      } else if (change.kind === 'node') {
        const { id } = change.object;
        // A new leader may be given an older version of a node after a newer one (LEAD1).
        const node = this.#leading.store.view((view) => view.nodes.get(id));
        this.#returns.note(id, node);
        if (node !== undefined && canRunTasks(node)) this.#usable.add(id);
        else this.#usable.delete(id);
        if (node !== undefined && isKeptWithoutEngine(node)) this.#keptWithoutEngine.add(id);
        else this.#keptWithoutEngine.delete(id);
        if (change.action === 'remove') this.#forget(id);
        if (change.action !== 'update') enqueue(id);
        else if (demotesEngine(change.old, change.object))
          this.#registry.excuse(id, this.#responsiveMs());
      }
    }
  }

  *reconcile(key: string, enqueue: Enqueue): Reconciliation {
    if (key === TIME) return this.#tick(enqueue);
    if (key === LATE) yield* this.#writeLate();
    else if (key !== RETURNS) yield* this.#judge(key);
    else if (this.#returns.isDue(this.#responsiveMs())) yield this.#returns.admit();
    return undefined;
  }

  /** Enqueues the keys that are due, and returns the time of the next tick. */
  #tick(enqueue: Enqueue): number {
    const { callersWait, turns, nodeId: ownId } = this.#reachability;
    const tickMs = turns.nowMs();
    this.#responsive.tick(tickMs - this.#tickedMs, callersWait(), this.#pauseMs);
    this.#tickedMs = tickMs;
    const nowMs = this.#responsiveMs();
    this.#registry.corroborate(this.#evidence(), nowMs);
    const census = this.#registry.census(ownId, nowMs);
    this.#responsiveNodes = census.responsive;
    this.#holds.observe(census, nowMs);
    for (const nodeId of this.#registry.due(nowMs)) enqueue(nodeId);
    if (this.#hasUsableNode())
      for (const nodeId of [...this.#holds.due(nowMs), ...this.#keptWithoutEngine]) enqueue(nodeId);
    if (this.#returns.isDue(nowMs)) enqueue(RETURNS);
    if (nowMs >= (this.#awaitsSinceMs ?? Infinity) + this.#registry.timeoutMs) enqueue(LATE);
    const aloneMs = this.#registry.isAlone(ownId)
      ? Math.min(this.#registry.periodMs, NODES.heartbeatPeriodMs) / TICKS_ALONE
      : 0;
    this.#pauseMs = Math.max(RESPONSIVE_TIME.tickMs, aloneMs);
    return this.#leading.env.nowMs() + this.#pauseMs;
  }

  /** Writes the nodes that are still awaited as UNKNOWN, so that the other managers see it too. */
  *#writeLate(): Reconciliation {
    const { store } = this.#leading;
    this.flush();
    yield writeAwaited(
      store,
      store.head((view) => view.nodes.all()),
    );
    this.#awaitsSinceMs = undefined;
    return undefined;
  }

  #evidence(): Evidence {
    const { silentHosts, lostLeader } = this.#reachability;
    const id = lostLeader?.();
    const node = id === undefined ? id : this.#leading.store.view((view) => view.nodes.get(id));
    return {
      silentHosts: silentHosts?.() ?? new Set(),
      // A Docker Engine needs longer to restart and to find a new leader.
      lostLeader: node === undefined || isEngineNode(node) ? undefined : id,
    };
  }

  /** The current time on the clock for heartbeat deadlines. */
  #responsiveMs(): number {
    return this.#responsive.at(this.#reachability.turns.nowMs());
  }

  #forget(nodeId: string): void {
    this.#registry.forget(nodeId);
    this.#holds.forget(nodeId);
  }

  /** Whether replacement tasks would have any node to go to. */
  #hasUsableNode(exceptId?: string): boolean {
    return this.#usable.values().some((id) => id !== exceptId && !this.#holds.isInOutage(id));
  }

  *#judge(nodeId: string): Generator<Write, void, void> {
    const node = this.#leading.store.head((view) => view.nodes.get(nodeId));
    if (node === undefined) {
      this.#forget(nodeId);
      return;
    }
    const verdict = this.#registry.judge(nodeId, this.#responsiveMs());
    switch (verdict) {
      case 'fine':
        if (isKeptWithoutEngine(node) && this.isHere(nodeId) && this.#hasUsableNode(nodeId))
          yield (tx) => tx.nodes.update(describedNode(node, undefined, false));
        else yield* this.#endHold(node);
        break;
      case 'new':
        yield* this.#adopt(node);
        break;
      case 'lost':
      case 'missing':
      case 'notRestarted':
        yield (tx) => this.#giveUp(tx, node, NODE_MESSAGE[verdict]);
        break;
      case 'gone':
        if (isHeld(node)) yield (tx) => setStatus(tx, nodeId, DOWN, NODE_MESSAGE.lost);
        yield* this.#orphan(nodeId);
        this.#forget(nodeId);
    }
  }

  /** Starts to track a node that is new to this leader. A grace period or hold that it had begins again. */
  *#adopt(node: Node): Generator<Write, void, void> {
    const { id, status } = node;
    const nowMs = this.#responsiveMs();
    if (isRestarting(node)) this.#registry.restarting(id, nowMs);
    else if (status.state === DOWN) this.#noteDown(id, status.message);
    else {
      this.#registry.expect(id, nowMs);
      const needsNoWrite = this.#awaited.has(id)
        ? this.#awaitsSinceMs !== undefined
        : status.state === UNKNOWN;
      if (needsNoWrite) return;
      yield (tx) => setStatus(tx, id, UNKNOWN, NODE_MESSAGE.leaderChange);
    }
  }

  #noteDown(nodeId: string, message: string): void {
    const nowMs = this.#responsiveMs();
    this.#registry.down(nodeId, nowMs);
    this.#usable.delete(nodeId); // without waiting for the commit
    if (message === NODE_MESSAGE.heldWithMost) this.#holds.holdWithMost(nodeId, nowMs);
    else if (message === NODE_MESSAGE.heldAlone) this.#holds.holdAlone(nodeId);
    else this.#holds.forget(nodeId);
  }

  /** Marks a silent node DOWN. The message tells the services' controller whether to replace its tasks. */
  #giveUp(tx: Transaction, node: Node, cause: string): void {
    const message = this.#holdFor(tx, node) ?? cause;
    setStatus(tx, node.id, DOWN, message);
    this.#noteDown(node.id, message);
  }

  /** The message of the hold that a silent node gets, if any. */
  #holdFor(tx: Transaction, node: Node): string | undefined {
    const { id } = node;
    const outage = engineOutageOf(node.description);
    if (isGivenUp(node) || outage?.isDisk === true) return undefined;
    // With an outage, its tasks are affected whatever the state of the network.
    if (outage === undefined && this.#holds.covers(id)) return NODE_MESSAGE.heldWithMost;
    if (this.#hasUsableNode(id)) return undefined;
    const hasTasks = tx.tasks.byNode(id).some((row) => isWanted(row) && !hasEnded(row));
    return hasTasks ? NODE_MESSAGE.heldAlone : undefined;
  }

  *#endHold(node: Node): Generator<Write, void, void> {
    const { id } = node;
    // The READY of a node that has just registered may not be written yet.
    if (this.isHere(id) || !this.#holds.isOver(id, this.#responsiveMs())) return;
    if (!isHeld(node)) this.#holds.forget(id);
    else if (this.#hasUsableNode()) yield (tx) => setStatus(tx, id, DOWN, NODE_MESSAGE.lost);
  }

  /** Marks a node's tasks ORPHANED, because it will never report their final states. */
  *#orphan(nodeId: string, why?: { readonly message: string }): Generator<Write, void, void> {
    for (;;) {
      const left = this.#leading.store.head((view) =>
        view.tasks
          .byNode(nodeId)
          .filter(({ state }) => state >= TaskState.ASSIGNED && state <= TaskState.RUNNING)
          .slice(0, AT_ONCE)
          .map(({ id }) => id),
      );
      if (left.length === 0) return;
      yield (tx) => {
        for (const id of left) tx.tasks.patch(id, { state: TaskState.ORPHANED, ...why });
      };
    }
  }

  /** Counts a registration attempt; false if the node is rate-limited. */
  admit(nodeId: string): boolean {
    return this.#registry.admit(nodeId, this.#reachability.turns.nowMs()).ok;
  }

  /**
   * Opens a session, replacing the node's previous one. Resolves when the node is READY. The
   * session is valid before that, so no later write treats the node as absent.
   */
  register(
    nodeId: string,
    sessionId: string,
    {
      addr,
      description,
    }: { readonly addr: string; readonly description?: NodeDescription | undefined },
  ): Promise<void> {
    const nowMs = this.#responsiveMs();
    this.#registry.register(nodeId, sessionId, nowMs);
    this.#holds.responsive(nodeId, nowMs);
    const mustWait = this.#returns.mustWait(nodeId, this.#responsiveNodes, nowMs);
    const message = mustWait ? NODE_MESSAGE.awaitsOthers : '';
    const isAlone = !this.#hasUsableNode(nodeId);
    return this.#registrations.add(nodeId, { addr, description, message, isAlone });
  }

  /** Stores a connected node's new description. */
  describe(nodeId: string, description: NodeDescription): Promise<void> {
    return this.#registrations.describe(nodeId, description, !this.#hasUsableNode(nodeId));
  }

  /** Checks that this is the node's current session. */
  check(nodeId: string, sessionId: string): ReturnType<Registry['check']> {
    return this.#registry.check(nodeId, sessionId);
  }

  isHere(nodeId: string): boolean {
    return this.#registry.isRegistered(nodeId);
  }

  /** Records a connected node's heartbeat; returns the milliseconds until its next one. */
  beat(nodeId: string): number {
    const stretch = this.#responsive.isBehind ? NODES.stretchBehind : 1;
    const nowMs = this.#responsiveMs();
    this.#holds.responsive(nodeId, nowMs);
    return this.#registry.beat(nodeId, nowMs, this.#leading.env.randBelow, stretch);
  }

  /** The time over which nodes should spread their attempts to reconnect; 0 in a small cluster. */
  get reconnectWindowMs(): number {
    return this.#registry.reconnectWindowMs;
  }

  /** Called when the node closes its session stream; it may reconnect. */
  left(nodeId: string, sessionId: string): void {
    this.#registry.left(nodeId, sessionId);
  }

  /**
   * Handles a node that has stopped its tasks and is leaving, without waiting for missed
   * heartbeats. The session ends immediately. Its last reports are written first, because a task's
   * final status is more informative than ORPHANED.
   */
  async depart(nodeId: string, reported: Promise<void>): Promise<void> {
    const { store } = this.#leading;
    this.#noteDown(nodeId, NODE_MESSAGE.departed);
    await reported;
    if (this.isHere(nodeId)) return;
    await store.update((tx) => setStatus(tx, nodeId, DOWN, NODE_MESSAGE.departed));
    for (const write of this.#orphan(nodeId, { message: NODE_MESSAGE.departed })) {
      // A node that has restarted may have new tasks, and reports the old ones itself.
      if (this.isHere(nodeId)) return;
      await store.update(write);
    }
  }

  /**
   * The node's process stops, and its session with it. Its containers may still run, so the states of its tasks
   * stay as reported. Resolves when the node's status is committed.
   */
  async stopping(nodeId: string, reason: StopReason): Promise<void> {
    const nowMs = this.#responsiveMs();
    this.#holds.responsive(nodeId, nowMs);
    if (reason === 'restart') this.#registry.restarting(nodeId, nowMs);
    else this.#registry.down(nodeId, nowMs);
    this.flush();
    await this.#leading.store.update((tx) => {
      // A restart does not undo DOWN.
      if (tx.nodes.get(nodeId)?.status.state === DOWN) return;
      if (reason === 'restart') setStatus(tx, nodeId, DISCONNECTED, NODE_MESSAGE.restarting);
      else setStatus(tx, nodeId, DOWN, NODE_MESSAGE.hostShutdown);
    });
  }

  /** Writes pending registrations, so that they precede later writes. */
  flush(): void {
    this.#registrations.flush();
  }

  /** Marks connected nodes DISCONNECTED when this manager steps down. In a large cluster the next leader awaits them instead. */
  disconnect(): Promise<void> {
    if (this.#isLarge) return Promise.resolve();
    return this.#leading.store.batch(this.#registry.registered(), (tx, nodeId) => {
      const node = tx.nodes.get(nodeId);
      if (node !== undefined && isDownForEngine(node)) return;
      setStatus(tx, nodeId, DISCONNECTED, NODE_MESSAGE.leaving);
    });
  }
}

/** Whether the update requests or completes the demotion of a Docker Engine (LIVE10). */
function demotesEngine(old: Node, node: Node): boolean {
  const { MANAGER, WORKER } = NodeRole;
  const isRequested = old.spec.desiredRole === MANAGER && node.spec.desiredRole === WORKER;
  const isCompleted = old.role === MANAGER && node.role === WORKER;
  return (isRequested || isCompleted) && isEngineNode(node);
}

function heartbeatPeriodMs({ spec }: Cluster): number {
  const periodMs = durationMs(spec.dispatcher.heartbeatPeriod);
  return periodMs > 0 ? periodMs : NODES.heartbeatPeriodMs;
}

function setStatus(tx: Transaction, nodeId: string, state: NodeStatusState, message: string): void {
  const node = tx.nodes.get(nodeId);
  if (node !== undefined) tx.nodes.update({ ...node, status: { ...node.status, state, message } });
}
