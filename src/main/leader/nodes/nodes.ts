/**
 * The nodes and their sessions: who is here, who has been silent for too long, and what the store says of
 * it. The dispatcher tells what it hears of them; that costs no write unless a node comes or goes.
 */
import { durationMs } from '../../../shared/model/time.ts';
import type { Cluster } from '../../../shared/wire/gen/objects.ts';
import {
  type NodeDescription,
  NodeStatusState,
  TaskState,
} from '../../../shared/wire/gen/types.ts';
import type { Turns } from '../../kit/turns.ts';
import type { Change, Transaction } from '../../store/transaction.ts';
import type { Controller, Leading, Look, Mark, Write } from '../controller.ts';
import { HeardTime } from './core/heard-time.ts';
import { NODES, Registry } from './core/registry.ts';
import { Registrations } from './registrations.ts';

export const NODE_MESSAGE = {
  leaderChange: 'Node moved to "unknown" state due to leadership change in cluster',
  missing: 'heartbeat failure for node in "unknown" state',
  lost: 'heartbeat failure',
  departed: 'node has left',
  leaving: 'node is currently trying to find new manager',
} as const;

/** Not a node: the time that passes for all of them. */
const TIME = '';
const TICK_MS = 250;
/** Tasks given up in one write. */
const AT_ONCE = 100;

const { UNKNOWN, DOWN, DISCONNECTED } = NodeStatusState;

/** How this manager hears its nodes. */
export type Hearing = {
  /** Whether somebody calls, or called lately, whom this manager has not begun to answer. */
  readonly callersWait: () => boolean;
  /** Of these the clock too: that of `Env` leaps when a machine wakes up or is set. */
  readonly turns: Turns;
};

export class Nodes implements Controller {
  readonly name = 'nodes';
  readonly #leading: Leading;
  readonly #hearing: Hearing;
  readonly #registry = new Registry();
  readonly #heard = new HeardTime();
  readonly #registrations: Registrations;
  #tickedMs: number;

  constructor(leading: Leading, hearing: Hearing) {
    this.#leading = leading;
    this.#hearing = hearing;
    this.#registrations = new Registrations(leading.store, hearing.turns);
    this.#tickedMs = hearing.turns.nowMs();
  }

  hear(changes: readonly Change[], mark: Mark): void {
    for (const change of changes) {
      if (change.kind === 'cluster' && change.action !== 'remove') {
        this.#registry.setPeriod(heartbeatPeriodMs(change.object));
        mark(TIME);
      } else if (change.kind === 'node' && change.action !== 'update') {
        if (change.action === 'remove') this.#registry.forget(change.object.id);
        mark(change.object.id);
      }
    }
  }

  *look(key: string, mark: Mark): Look {
    if (key !== TIME) return yield* this.#judge(key);
    const { callersWait, turns } = this.#hearing;
    const tickMs = turns.nowMs();
    this.#heard.tick(tickMs - this.#tickedMs, callersWait());
    this.#tickedMs = tickMs;
    for (const nodeId of this.#registry.due(this.#heardMs())) mark(nodeId);
    return this.#leading.env.nowMs() + TICK_MS;
  }

  /** Now, as it counts against nodes. */
  #heardMs(): number {
    return this.#heard.at(this.#hearing.turns.nowMs());
  }

  *#judge(nodeId: string): Generator<Write, undefined, void> {
    const node = this.#leading.store.head((view) => view.nodes.get(nodeId));
    if (node === undefined) this.#registry.forget(nodeId);
    else {
      const nowMs = this.#heardMs();
      switch (this.#registry.judge(nodeId, nowMs)) {
        case 'fine':
          break;
        case 'new':
          if (node.status.state === DOWN) this.#registry.down(nodeId, nowMs);
          else this.#registry.expect(nodeId, nowMs);
          if (node.status.state === DOWN || node.status.state === UNKNOWN) break;
          yield (tx) => setStatus(tx, nodeId, UNKNOWN, NODE_MESSAGE.leaderChange);
          break;
        case 'lost':
          yield (tx) => this.#giveUp(tx, nodeId, NODE_MESSAGE.lost);
          break;
        case 'missing':
          yield (tx) => this.#giveUp(tx, nodeId, NODE_MESSAGE.missing);
          break;
        case 'gone':
          yield* this.#orphan(nodeId);
          this.#registry.forget(nodeId);
      }
    }
    return undefined;
  }

  /** The node is DOWN: whoever cares for its tasks hears of it. */
  #giveUp(tx: Transaction, nodeId: string, message: string): void {
    setStatus(tx, nodeId, DOWN, message);
    this.#registry.down(nodeId, this.#heardMs());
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
    return this.#registry.admit(nodeId, this.#hearing.turns.nowMs()).ok;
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
    this.#registry.register(nodeId, sessionId, this.#heardMs());
    return this.#registrations.add(nodeId, addr, description);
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
    const stretch = this.#heard.isBehind ? NODES.stretchBehind : 1;
    return this.#registry.beat(nodeId, this.#heardMs(), this.#leading.env.randBelow, stretch);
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
    this.#registry.down(nodeId, this.#heardMs());
    await reported;
    if (this.isHere(nodeId)) return;
    await store.update((tx) => setStatus(tx, nodeId, DOWN, NODE_MESSAGE.departed));
    for (const write of this.#orphan(nodeId)) {
      // Started again meanwhile, it may have new tasks, and tells of the old ones itself.
      if (this.isHere(nodeId)) return;
      await store.update(write);
    }
  }

  /** What nodes have said until now is written before anything that follows. */
  flush(): void {
    this.#registrations.flush();
  }

  /** This manager stops to lead: its nodes look for another. */
  disconnect(): Promise<void> {
    return this.#leading.store.batch(this.#registry.registered(), (tx, nodeId) =>
      setStatus(tx, nodeId, DISCONNECTED, NODE_MESSAGE.leaving),
    );
  }
}

function heartbeatPeriodMs({ spec }: Cluster): number {
  const periodMs = durationMs(spec.dispatcher.heartbeatPeriod);
  return periodMs > 0 ? periodMs : NODES.heartbeatPeriodMs;
}

function setStatus(tx: Transaction, nodeId: string, state: NodeStatusState, message: string): void {
  const node = tx.nodes.get(nodeId);
  if (node !== undefined) tx.nodes.update({ ...node, status: { ...node.status, state, message } });
}
