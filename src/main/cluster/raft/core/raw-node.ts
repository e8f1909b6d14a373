/**
 * The interface between a raft member and its shell: events go in, a {@link Ready} comes out.
 *
 * Follows etcd's raft in behavior and vocabulary. It is synchronous, does no I/O, and measures time
 * only in ticks. It is not thread-safe.
 */
import assert from 'node:assert/strict';
import { ConfChange, EntryType, MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import type { ConfState, Entry, HardState, Message } from '../../../../shared/wire/gen/raftpb.ts';
import { resolveSettings } from './config.ts';
import type { RaftConfig } from './config.ts';
import { NONE } from './configuration.ts';
import { standForElection } from './election.ts';
import { payloadBytes } from './entry-size.ts';
import { applyConfChange } from './membership.ts';
import type { ProgressStatus } from './progress.ts';
import { propose } from './proposal.ts';
import { RaftState } from './raft-state.ts';
import type { SoftState } from './raft-state.ts';
import { isSoleVoter, requestRead } from './read-index.ts';
import type { Persist, Ready } from './ready.ts';
import { refuse } from './refusal.ts';
import type { Refusal } from './refusal.ts';
import { becomeFollower } from './roles.ts';
import { forgetLeader, leaderGone } from './step-follower.ts';
import { reportSnapshot, reportUnreachable } from './step-leader.ts';
import { step } from './step.ts';
import { tick } from './tick.ts';
import { transferLeadership } from './transfer.ts';

export type RaftStatus = SoftState & {
  readonly id: bigint;
  readonly term: number;
  readonly vote: bigint;
  readonly commit: number;
  readonly applied: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The target of a leadership transfer, or 0. */
  readonly transferee: bigint;
  /** In ascending order. */
  readonly voters: readonly bigint[];
  /** By member in ascending order; empty unless this node leads. */
  readonly progress: ReadonlyMap<bigint, ProgressStatus>;
};

/** The Ready that awaits {@link RawNode.advance}. */
type Outstanding = { readonly ready: Ready; readonly toSelf: readonly Message[] };

export class RawNode {
  readonly #raft: RaftState;
  /** The states in the last Ready. */
  #softState: SoftState;
  #hardState: HardState;
  #outstanding: Outstanding | null = null;

  /** @throws ConfigurationError when the stored configuration has learners or is a joint one. */
  constructor(config: RaftConfig) {
    const raft = new RaftState(resolveSettings(config), config.storage);
    if (config.applied !== undefined) raft.log.resumeAt(config.applied);
    becomeFollower(raft, raft.term, NONE);
    this.#raft = raft;
    this.#softState = raft.softState;
    this.#hardState = raft.hardState;
  }

  get id(): bigint {
    return this.#raft.id;
  }

  get term(): number {
    return this.#raft.term;
  }

  /** The index of the last entry, stable or not. */
  get lastIndex(): number {
    return this.#raft.log.lastIndex;
  }

  /** Whether this node is the only voter. */
  get isSoleVoter(): boolean {
    return isSoleVoter(this.#raft);
  }

  get isLeader(): boolean {
    return this.#raft.role === 'leader';
  }

  /** Whether a leadership transfer is in progress, during which proposals are dropped. */
  get isHandingOver(): boolean {
    return this.#raft.role === 'leader' && this.#raft.transferee !== NONE;
  }

  /** Advances the logical clock by one tick. */
  tick(): void {
    tick(this.#raft);
  }

  /** Processes a message from another node. */
  step(message: Message): Refusal | null {
    if (LOCAL.has(message.type)) return refuse('LOCAL_MESSAGE');
    const known = this.#raft.tracker.has(message.from);
    if (!known && RESPONSES.has(message.type)) return refuse('PEER_NOT_FOUND');
    if (!isWellFormed(message)) return refuse('MALFORMED_MESSAGE');
    return step(this.#raft, message);
  }

  /** Starts a campaign now. Does nothing on a leader or an ineligible node. */
  campaign(): void {
    standForElection(this.#raft);
  }

  /** Proposes to append `data`. An accepted proposal may still fail to commit. */
  propose(data: Uint8Array): Refusal | null {
    return this.proposeBatch([data]);
  }

  /** Proposes several entries, all or none. */
  proposeBatch(batch: readonly Uint8Array[]): Refusal | null {
    const entries = batch.map((data) => proposed(EntryType.EntryNormal, data));
    return propose(this.#raft, this.id, entries);
  }

  /**
   * Proposes to add, remove or update one voter. While another change may be unapplied, an empty
   * entry is appended instead, so the proposer must watch what commits.
   */
  proposeConfChange(change: ConfChange): Refusal | null {
    const entry = proposed(EntryType.EntryConfChange, ConfChange.encode(change));
    return propose(this.#raft, this.id, [entry]);
  }

  /**
   * Applies a committed change; `nodeId` 0 makes it a no-op. Must be called for every committed
   * `EntryConfChange`, in order.
   * @returns the new configuration, to be stored with the next snapshot.
   * @throws ConfigurationError if the change type is unknown or no voter would remain.
   */
  applyConfChange(change: ConfChange): ConfState {
    return applyConfChange(this.#raft, change);
  }

  /** Asks the leader to transfer leadership to `transferee`. */
  transferLeadership(transferee: bigint): void {
    transferLeadership(this.#raft, transferee);
  }

  /**
   * Requests the index from which a read is linearizable. The result is a read state with the same
   * `context`, which must be unique. There is no result without a leader, or if a message is lost.
   */
  readIndex(context: Uint8Array): void {
    const entry = proposed(EntryType.EntryNormal, context);
    requestRead(this.#raft, {
      ...EMPTY_READ,
      from: this.id,
      entries: [entry],
    });
  }

  /** Forgets the leader, so that this follower may vote before the lease ends. */
  forgetLeader(): void {
    forgetLeader(this.#raft);
  }

  /**
   * Reports that `peer`'s process seems to have exited, which speeds up the election if it was the
   * leader. A false report is safe and does not depose a live leader.
   */
  reportGone(peer: bigint): void {
    if (this.#raft.leader === peer) leaderGone(this.#raft);
  }

  /** The last message to `peer` could not be delivered. */
  reportUnreachable(peer: bigint): void {
    reportUnreachable(this.#raft, peer);
  }

  /** Reports a sent snapshot's outcome. Required for each one, or `peer` stays paused. */
  reportSnapshot(peer: bigint, arrived: boolean): void {
    reportSnapshot(this.#raft, peer, arrived);
  }

  /** Sets the election timeout until the next change of role or term: for scripts and simulation. */
  overrideElectionTimeout(ticks: number): void {
    assert(ticks > 0, 'an election timeout must be positive');
    this.#raft.electionTimeout = ticks;
  }

  /** Whether {@link ready} has work. False until the last Ready has been advanced. */
  hasReady(): boolean {
    const raft = this.#raft;
    if (this.#outstanding !== null) return false;
    return (
      raft.messages.length > 0 ||
      raft.promises.length > 0 ||
      raft.readStates.length > 0 ||
      raft.log.unstableEntries.length > 0 ||
      raft.log.pendingSnapshot !== null ||
      raft.log.hasNextCommitted ||
      this.#newHardState() !== null ||
      this.#newSoftState() !== null
    );
  }

  /** Returns all pending work. {@link advance} must be called before the next call. */
  ready(): Ready {
    assert(this.#outstanding === null, 'the last Ready was not settled by advance()');
    const raft = this.#raft;
    const { messages, promises, readStates } = raft;
    raft.messages = [];
    raft.promises = [];
    raft.readStates = [];
    const toPeers = promises.filter((message) => message.to !== raft.id);
    const committed = raft.log.nextCommitted(raft.settings.maxCommittedSizePerReady);
    // No peer may act on a new configuration, and perhaps exit, before it is durable here.
    const reconfigures = committed.some((entry) => entry.type !== EntryType.EntryNormal);
    // A vote request describes this node's log, so that has to be durable too.
    const asks = messages.some((message) => message.type === MessageType.MsgVote);
    const persist = this.#persist(reconfigures);
    // A member may learn of its removal before this leader does. If it had an entry that the leader
    // then loses, it would neither vote for anyone nor campaign.
    const mayOutrun = persist.entries.length > 0 && raft.pendingConfIndex > raft.log.committed;
    const waits = reconfigures || asks || mayOutrun;
    const ready: Ready = {
      softState: this.#newSoftState(),
      readStates,
      persist,
      sendNow: waits ? [] : messages,
      sendAfterPersist: waits ? [...messages, ...toPeers] : toPeers,
      committed,
    };
    this.#softState = raft.softState;
    this.#hardState = raft.hardState;
    const toSelf = promises.filter((message) => message.to === raft.id);
    this.#outstanding = { ready, toSelf };
    return ready;
  }

  /** Acknowledges that the last Ready was stored, sent and applied. */
  advance(): void {
    assert(this.#outstanding !== null, 'there is no Ready to settle');
    const { ready, toSelf } = this.#outstanding;
    const raft = this.#raft;
    this.#outstanding = null;
    for (const message of toSelf) step(raft, message);
    const lastStored = ready.persist.entries.at(-1);
    if (lastStored !== undefined) raft.log.stableTo(lastStored);
    const { snapshot } = ready.persist;
    if (snapshot !== null) raft.log.snapshotStable(snapshot.metadata.index);
    const lastApplied = ready.committed.at(-1);
    if (lastApplied !== undefined) raft.log.appliedTo(lastApplied.index);
    const settledBytes = payloadBytes(ready.committed);
    raft.uncommittedBytes = Math.max(0, raft.uncommittedBytes - settledBytes);
  }

  status(): RaftStatus {
    const raft = this.#raft;
    const members = raft.role === 'leader' ? [...raft.tracker.progress] : [];
    return {
      ...raft.softState,
      id: raft.id,
      term: raft.term,
      vote: raft.vote,
      commit: raft.log.committed,
      applied: raft.log.applied,
      firstIndex: raft.log.firstIndex,
      lastIndex: raft.log.lastIndex,
      transferee: raft.transferee,
      voters: raft.tracker.voters,
      progress: new Map(members.map(([id, progress]) => [id, progress.status()])),
    };
  }

  #persist(reconfigures: boolean): Persist {
    const { log, term, vote } = this.#raft;
    const snapshot = log.pendingSnapshot;
    const entries = log.unstableEntries.slice();
    const binds = term !== this.#hardState.term || vote !== this.#hardState.vote;
    return {
      hardState: this.#newHardState(),
      snapshot,
      entries,
      mustSync: binds || reconfigures || entries.length > 0 || snapshot !== null,
    };
  }

  #newSoftState(): SoftState | null {
    const now = this.#raft.softState;
    const reported = this.#softState;
    return now.leader === reported.leader && now.role === reported.role ? null : now;
  }

  #newHardState(): HardState | null {
    const now = this.#raft.hardState;
    const reported = this.#hardState;
    const same =
      now.term === reported.term && now.vote === reported.vote && now.commit === reported.commit;
    return same ? null : now;
  }
}

/** Local message types, which are refused from peers. */
const LOCAL: ReadonlySet<MessageType> = new Set([
  MessageType.MsgHup,
  MessageType.MsgBeat,
  MessageType.MsgUnreachable,
  MessageType.MsgSnapStatus,
  MessageType.MsgCheckQuorum,
  MessageType.MsgStorageAppend,
  MessageType.MsgStorageAppendResp,
  MessageType.MsgStorageApply,
  MessageType.MsgStorageApplyResp,
]);

/** Messages that only a member may send. */
const RESPONSES: ReadonlySet<MessageType> = new Set([
  MessageType.MsgAppResp,
  MessageType.MsgVoteResp,
  MessageType.MsgHeartbeatResp,
  MessageType.MsgReadIndexResp,
  MessageType.MsgPreVoteResp,
]);

const EMPTY_READ: Message = {
  type: MessageType.MsgReadIndex,
  to: NONE,
  from: NONE,
  term: 0,
  logTerm: 0,
  index: 0,
  entries: [],
  commit: 0,
  vote: NONE,
  snapshot: undefined,
  reject: false,
  rejectHint: 0,
  context: undefined,
  responses: [],
};

function proposed(type: EntryType, data: Uint8Array): Entry {
  return { type, data, term: 0, index: 0 };
}

/** Whether a peer's entries are valid: present in a proposal, consecutive in an append. */
function isWellFormed(message: Message): boolean {
  if (message.type === MessageType.MsgProp) return message.entries.length > 0;
  if (message.type !== MessageType.MsgApp) return true;
  let { index, logTerm } = message;
  for (const entry of message.entries) {
    if (entry.index !== index + 1 || entry.term < logTerm || entry.term > message.term)
      return false;
    index = entry.index;
    logTerm = entry.term;
  }
  return true;
}
