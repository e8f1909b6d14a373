/** The result of all applied entries: the state machine and the membership. */
import assert from 'node:assert/strict';
import { RaftMember } from '../../../shared/wire/gen/raft.ts';
import {
  ConfChange,
  ConfChangeType,
  type ConfState,
  type Entry,
  EntryType,
} from '../../../shared/wire/gen/raftpb.ts';
import type { LogFollower } from '../store/proposals.ts';
import { toConfState } from './core/configuration.ts';
import type { ReceivedSnapshot, SnapshotMeta } from './log/durable-log.ts';

/** The replicated state machine. */
export interface StateMachine extends LogFollower {
  /** The current state in chunks, unaffected by later changes. */
  snapshot(): AsyncIterable<Uint8Array>;
  /** Replaces the state. */
  restore(index: number, chunks: Iterable<Uint8Array>): Promise<void> | void;
}

export type AppliedStateOptions = {
  readonly machine: StateMachine;
  /** Applies a configuration change to the core and returns the new configuration. */
  readonly reconfigure: (change: ConfChange) => ConfState;
  /** Called when a member is added or removed, or changes its address. */
  readonly onMembers: () => void;
  /** Called when the configuration change with this ID is applied. */
  readonly onChange: (id: bigint) => void;
};

const NO_BYTES = new Uint8Array();

export class AppliedState {
  readonly #options: AppliedStateOptions;
  readonly #members = new Map<bigint, RaftMember>();
  readonly #removed = new Set<bigint>();
  /** The applied configuration; the core may already have that of a later snapshot. */
  #confState = toConfState([]);
  #index = 0;
  #bytes = 0;

  constructor(options: AppliedStateOptions) {
    this.#options = options;
  }

  /** The index of the last applied entry. */
  get index(): number {
    return this.#index;
  }

  /** The payload of all entries that were applied since the start. */
  get bytes(): number {
    return this.#bytes;
  }

  members(): readonly RaftMember[] {
    return [...this.#members.values()];
  }

  /** The IDs of permanently removed members. */
  removed(): readonly bigint[] {
    return [...this.#removed];
  }

  isRemoved(raftId: bigint): boolean {
    return this.#removed.has(raftId);
  }

  /** Metadata for a snapshot of the current state; `term` is that of the last applied entry. */
  describe(term: number): SnapshotMeta {
    return {
      index: this.#index,
      term,
      confState: this.#confState,
      members: this.members(),
      removed: this.removed(),
    };
  }

  /** Replaces the state with a snapshot's. */
  async restore({ meta, chunks }: ReceivedSnapshot): Promise<void> {
    this.#members.clear();
    for (const member of meta.members) this.#members.set(member.raftId, member);
    for (const id of meta.removed) this.#removed.add(id);
    this.#confState = meta.confState;
    await this.#options.machine.restore(meta.index, chunks);
    this.#index = meta.index;
    this.#options.onMembers();
  }

  apply(entry: Entry): void {
    assert.equal(entry.index, this.#index + 1, 'an entry is applied out of order');
    const { data = NO_BYTES } = entry;
    const isContent = entry.type === EntryType.EntryNormal;
    if (!isContent) this.#applyMembership(ConfChange.decode(data));
    const content = isContent && data.length > 0 ? data : undefined;
    this.#options.machine.committed(entry.index, content);
    this.#index = entry.index;
    this.#bytes += data.length;
  }

  #applyMembership(change: ConfChange): void {
    this.#confState = this.#options.reconfigure(change);
    if (change.type === ConfChangeType.ConfChangeRemoveNode) {
      this.#members.delete(change.nodeId);
      this.#removed.add(change.nodeId);
    } else {
      this.#members.set(change.nodeId, RaftMember.decode(change.context ?? NO_BYTES));
    }
    this.#options.onMembers();
    this.#options.onChange(change.id);
  }
}
