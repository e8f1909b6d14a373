/** Handles the core's Readys one at a time, each in the order that `core/ready.ts` requires. */
import {
  type Entry,
  type Message,
  MessageType,
  Snapshot,
} from '../../../shared/wire/gen/raftpb.ts';
import type { Cancel, Turns } from '../../base/kit/turns.ts';
import { readSnapshot } from '../store/entry-codec.ts';
import type { AppliedState } from './applied-state.ts';
import { toConfState } from './core/configuration.ts';
import type { RawNode } from './core/raw-node.ts';
import type { Ready } from './core/ready.ts';
import type { Leadership } from './leadership.ts';
import type { ReceivedSnapshot } from './log/durable-log.ts';
import type { PersistThenSend } from './persist-then-send.ts';
import type { Reads } from './reads.ts';
import type { Snapshots } from './snapshots.ts';

export type ReadyLoopOptions = {
  readonly stable: PersistThenSend;
  readonly applied: AppliedState;
  readonly snapshots: Snapshots;
  readonly leadership: Leadership;
  readonly reads: Reads;
  readonly node: RawNode;
  readonly turns: Turns;
  /** Called when the leader changes; 0 if it is unknown. */
  readonly onLeader: (raftId: bigint) => void;
  /** Called when a disk failure has stopped the loop. */
  readonly onFatal: (error: unknown) => void;
};

/**
 * Sets a snapshot's voters from its content. Newer SwarmKit leaders send their current voters,
 * which include changes that the receiver has yet to apply.
 * @throws WireError if the snapshot is unreadable
 */
function withOwnMembers(message: Message): Message {
  const { data, metadata } = message.snapshot ?? Snapshot.create();
  const { members } = readSnapshot(data ?? new Uint8Array()).membership;
  const voters = members.map(({ raftId }) => raftId).toSorted((a, b) => (a < b ? -1 : 1));
  return {
    ...message,
    snapshot: { data, metadata: { ...metadata, confState: toConfState(voters) } },
  };
}

export class ReadyLoop {
  readonly #options: ReadyLoopOptions;
  #running: Promise<void> | undefined;
  #scheduled: Cancel | undefined;
  #hurries = false;
  #stopped = false;
  /** A leader's snapshot that arrived while a Ready was in progress. */
  #heldSnapshot: Message | undefined;

  constructor(options: ReadyLoopOptions) {
    this.#options = options;
  }

  /** Schedules a run in a later turn. */
  wake(): void {
    if (this.#stopped || this.#running !== undefined) return;
    this.#scheduled ??= this.#options.turns.soon(() => {
      this.#scheduled = undefined;
      void this.run();
    });
  }

  /** Schedules a run in this turn, without waiting for more input. */
  hurry(): void {
    if (this.#stopped || this.#running !== undefined || this.#hurries) return;
    this.#hurries = true;
    this.#options.turns.afterThis(() => {
      this.#hurries = false;
      if (!this.#stopped) void this.run();
    });
  }

  /** Processes a peer's message. @throws WireError if it carries an unreadable snapshot */
  step(message: Message): void {
    if (message.type !== MessageType.MsgSnap) {
      this.#options.node.step(message);
      return;
    }
    const snapshot = withOwnMembers(message);
    // A snapshot changes the membership immediately, so it must wait for older entries to apply.
    if (this.#running === undefined) this.#options.node.step(snapshot);
    else this.#heldSnapshot = snapshot;
  }

  /** Stops the loop; resolves when the current Ready is done. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#scheduled?.();
    await this.#running;
  }

  /** Handles all pending work. Work that arrives as it finishes runs in a later turn. */
  run(): Promise<void> {
    return (this.#running ??= this.#run().finally(() => {
      this.#running = undefined;
      const { node, reads, snapshots } = this.#options;
      const isDue = reads.due || snapshots.isWanted || this.#heldSnapshot !== undefined;
      if (node.hasReady() || isDue) this.wake();
    }));
  }

  async #run(): Promise<void> {
    const { node, reads, snapshots, onFatal } = this.#options;
    try {
      for (;;) {
        if (this.#heldSnapshot !== undefined) node.step(this.#heldSnapshot);
        this.#heldSnapshot = undefined;
        reads.ask();
        if (snapshots.isWanted) snapshots.maybeTake();
        if (!node.hasReady()) return;
        await this.#carryOut(node.ready());
      }
    } catch (error) {
      this.#stopped = true;
      onFatal(error);
    }
  }

  async #carryOut(ready: Ready): Promise<void> {
    const { node, stable, applied, snapshots, leadership, reads } = this.#options;
    this.#receive(ready);
    const { snapshot, mustSync } = ready.persist;
    const received = snapshot === null ? undefined : snapshots.received(snapshot);
    await stable.carryOut(ready, received);
    if (received !== undefined) await this.#install(await received);
    await this.#apply(ready.committed);
    node.advance();
    leadership.followHandover(node, applied.index);
    reads.applied(applied.index);
    leadership.maybeLead(applied.index);
    snapshots.maybeTake();
    // Yield to the event loop between Readys that did not wait for the disk.
    if (!mustSync && node.hasReady()) await this.#nextTurn();
  }

  /** Applies entries in short turns, because a slow disk can commit many at once. */
  async #apply(entries: readonly Entry[]): Promise<void> {
    if (entries.length === 0) return;
    const { applied, turns } = this.#options;
    let hasTime = turns.turn();
    for (const entry of entries) {
      if (!hasTime()) {
        await this.#nextTurn();
        hasTime = turns.turn();
      }
      applied.apply(entry);
    }
  }

  #nextTurn(): Promise<void> {
    return new Promise<void>((resolve) => void this.#options.turns.soon(resolve));
  }

  /** Handles the informational parts of a Ready: soft state and read states. */
  #receive({ softState, readStates }: Ready): void {
    const { node, leadership, reads, onLeader } = this.#options;
    if (softState !== null) {
      leadership.roleChanged(node, softState.role === 'leader');
      onLeader(softState.leader);
      if (softState.leader !== 0n) reads.askAgain();
    }
    for (const { context, index } of readStates) reads.grant(context, index);
  }

  async #install(received: ReceivedSnapshot): Promise<void> {
    await this.#options.applied.restore(received);
    this.#options.snapshots.installed(received.meta.index);
  }
}
