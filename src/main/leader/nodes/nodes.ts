/**
 * The nodes and their sessions: who is here, who has been silent for too long, and what the store says of
 * it. The dispatcher tells what it hears of them; that costs no write unless a node comes or goes.
 */
import {
  isGivenUp,
  isHeld,
  isRestarting,
  NODE_MESSAGE,
  type StopReason,
} from '../../../shared/model/node-status.ts';
import { engineOutageOf } from '../../../shared/model/engine-outage.ts';
import { isEngineNode } from '../../../shared/model/engines.ts';
import { durationMs } from '../../../shared/model/time.ts';
import type { Cluster, Node } from '../../../shared/wire/gen/objects.ts';
import {
  type NodeDescription,
  NodeRole,
  NodeStatusState,
  TaskState,
} from '../../../shared/wire/gen/types.ts';
import type { Turns } from '../../kit/turns.ts';
import type { Change, Transaction } from '../../store/transaction.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Enqueue,
  Write,
} from '../../store/controller.ts';
import { canRunTasks } from '../placement/facts.ts';
import { hasEnded, isWanted } from '../services/core/tasks.ts';
import { isDownForEngine } from './core/engine-status.ts';
import { ResponsiveTime } from './core/responsive-time.ts';
import { Holds } from './core/holds.ts';
import { NODES, Registry } from './core/registry.ts';
import { Registrations } from './registrations.ts';
import { Returns } from './returns.ts';

/** Not a node: the time that passes for all of them. */
const TIME = '';
/** Not a node either: those that wait for others to return. */
const RETURNS = '*';
const TICK_MS = 250;
/** Tasks given up in one write. */
const AT_ONCE = 100;

const { UNKNOWN, DOWN, DISCONNECTED } = NodeStatusState;

/** How this manager hears its nodes. */
export type Reachability = {
  /** This manager's own node. */
  readonly nodeId: string;
  /** Whether somebody calls, or called lately, whom this manager has not begun to answer. */
  readonly callersWait: () => boolean;
  /** Of these the clock too: that of `Env` leaps when a machine wakes up or is set. */
  readonly turns: Turns;
};

export class Nodes implements Controller {
  readonly name = 'nodes';
  readonly #leading: Leading;
  readonly #reachability: Reachability;
  readonly #registry = new Registry();
  readonly #responsive = new ResponsiveTime();
  readonly #registrations: Registrations;
  readonly #holds = new Holds();
  readonly #returns: Returns;
  /** The nodes that can be given tasks, as committed. */
  readonly #usable = new Set<string>();
  /** How many other nodes were sending heartbeats at the last tick. */
  #responsiveNodes = 0;
  #tickedMs: number;

  constructor(leading: Leading, reachability: Reachability) {
    this.#leading = leading;
    this.#reachability = reachability;
    this.#registrations = new Registrations(leading.store, reachability.turns);
    this.#returns = new Returns(leading.store);
    this.#tickedMs = reachability.turns.nowMs();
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
        if (change.action === 'remove') this.#forget(id);
        if (change.action !== 'update') enqueue(id);
        else if (demotesEngine(change.old, change.object))
          this.#registry.excuse(id, this.#responsiveMs());
      }
    }
  }

  *reconcile(key: string, enqueue: Enqueue): Reconciliation {
    if (key === TIME) return this.#tick(enqueue);
    if (key !== RETURNS) yield* this.#judge(key);
    else if (this.#returns.isDue(this.#responsiveMs())) yield this.#returns.admit();
    return undefined;
  }

  /** Marks whatever is due, and returns the time of the next tick. */
  #tick(enqueue: Enqueue): number {
    const { callersWait, turns, nodeId: ownId } = this.#reachability;
    const tickMs = turns.nowMs();
    this.#responsive.tick(tickMs - this.#tickedMs, callersWait());
    this.#tickedMs = tickMs;
    const nowMs = this.#responsiveMs();
    const census = this.#registry.census(ownId, nowMs);
    this.#responsiveNodes = census.responsive;
    this.#holds.observe(census, nowMs);
    for (const nodeId of this.#registry.due(nowMs)) enqueue(nodeId);
    if (this.#hasUsableNode()) for (const nodeId of this.#holds.due(nowMs)) enqueue(nodeId);
    if (this.#returns.isDue(nowMs)) enqueue(RETURNS);
    return this.#leading.env.nowMs() + TICK_MS;
  }

  /** Now, as it counts against nodes. */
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
        yield* this.#endHold(node);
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
      if (status.state === UNKNOWN) return;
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
    // Its tasks are known to be in trouble, whatever the network does.
    if (isGivenUp(node) || engineOutageOf(node.description) !== undefined) return undefined;
    if (this.#holds.covers(id)) return NODE_MESSAGE.heldWithMost;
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

  /** Gives up the tasks of a node: nobody will ever tell what became of them. */
  *#orphan(nodeId: string): Generator<Write, void, void> {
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
        for (const id of left) tx.tasks.patch(id, { state: TaskState.ORPHANED });
      };
    }
  }

  /** Whether the node may register once more now; counts the attempt. */
  admit(nodeId: string): boolean {
    return this.#registry.admit(nodeId, this.#reachability.turns.nowMs()).ok;
  }

  /**
   * Opens a session; a former one of the node ends. Resolves when the node's READY is committed. The session
   * counts from before that write on, so that nothing written after it takes the node for absent.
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
    return this.#registrations.add(nodeId, { addr, description, message });
  }

  /** A node with a session described itself anew. */
  describe(nodeId: string, description: NodeDescription): Promise<void> {
    return this.#registrations.describe(nodeId, description);
  }

  /** Whether the node has a session, and this one. */
  check(nodeId: string, sessionId: string): ReturnType<Registry['check']> {
    return this.#registry.check(nodeId, sessionId);
  }

  isHere(nodeId: string): boolean {
    return this.#registry.isRegistered(nodeId);
  }

  /** Counts a heartbeat of a node with a session; gives the milliseconds until its next one. */
  beat(nodeId: string): number {
    const stretch = this.#responsive.isBehind ? NODES.stretchBehind : 1;
    const nowMs = this.#responsiveMs();
    this.#holds.responsive(nodeId, nowMs);
    return this.#registry.beat(nodeId, nowMs, this.#leading.env.randBelow, stretch);
  }

  /** The node's end of the session is closed; it may open it again. */
  left(nodeId: string, sessionId: string): void {
    this.#registry.left(nodeId, sessionId);
  }

  /**
   * The node has ended its tasks and leaves: nobody has to miss its heartbeats. Its session is over at once; its
   * last reports are written before anything else, since how a task ended says more than that its node has gone.
   */
  async depart(nodeId: string, reported: Promise<void>): Promise<void> {
    const { store } = this.#leading;
    this.#noteDown(nodeId, NODE_MESSAGE.departed);
    await reported;
    if (this.isHere(nodeId)) return;
    await store.update((tx) => setStatus(tx, nodeId, DOWN, NODE_MESSAGE.departed));
    for (const write of this.#orphan(nodeId)) {
      // Started again meanwhile, it may have new tasks, and tells of the old ones itself.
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
      // A restart does not take back that a node was given up.
      if (tx.nodes.get(nodeId)?.status.state === DOWN) return;
      if (reason === 'restart') setStatus(tx, nodeId, DISCONNECTED, NODE_MESSAGE.restarting);
      else setStatus(tx, nodeId, DOWN, NODE_MESSAGE.hostShutdown);
    });
  }

  /** What nodes have said until now is written before anything that follows. */
  flush(): void {
    this.#registrations.flush();
  }

  /** This manager stops to lead: its nodes look for another. */
  disconnect(): Promise<void> {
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
