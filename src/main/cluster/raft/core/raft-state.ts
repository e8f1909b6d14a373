/**
 * A node's state and outbox, on which all step functions operate.
 *
 * The fields are internal to this directory; `RawNode` is the public interface.
 */
import assert from 'node:assert/strict';
import { MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import type { HardState, Message } from '../../../../shared/wire/gen/raftpb.ts';
import type { RaftSettings } from './config.ts';
import { NONE, fromConfState } from './configuration.ts';
import { RaftLog } from './log.ts';
import { ReadOnly } from './read-only.ts';
import type { ReadState } from './read-only.ts';
import type { LogStorage } from './storage.ts';
import type { Role } from './trace.ts';
import { Tracker } from './tracker.ts';

/** The state that is not persisted: the leader and this node's role. */
export type SoftState = { readonly leader: bigint; readonly role: Role };

/** The fields of a message beyond type, receiver, sender and term. */
export type MessageFields = Partial<Omit<Message, 'type' | 'to'>>;

/** Responses that promise a stored entry or vote. They are sent only once that is durable. */
const PROMISES: ReadonlySet<MessageType> = new Set([
  MessageType.MsgAppResp,
  MessageType.MsgVoteResp,
  MessageType.MsgPreVoteResp,
]);

/** Forwarded requests, which carry no term. */
const TERMLESS: ReadonlySet<MessageType> = new Set([MessageType.MsgProp, MessageType.MsgReadIndex]);

export class RaftState {
  readonly settings: RaftSettings;
  readonly id: bigint;
  readonly log: RaftLog;
  readonly tracker: Tracker;

  term: number;
  vote: bigint;
  role: Role = 'follower';
  leader = NONE;

  /** Ticks since the leader's last message; on a leader, since the last quorum check. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** This term's randomized election timeout, in ticks. */
  electionTimeout = 0;
  /** Ticks until an early campaign, after the leader was reported gone. */
  ticksToStand = Infinity;

  /** The last term in which this process has accepted an append. */
  matchedTerm = 0;
  /** The commit index of a heartbeat that this log could not confirm, and the ticks since the first in that term. */
  withdrawn: { readonly term: number; readonly index: number; ticks: number } | undefined;

  /** The target of a leadership transfer, or NONE. */
  transferee = NONE;
  /** A leader proposes no configuration change before it has applied this index. */
  pendingConfIndex = 0;
  /** Payload bytes of the leader's own entries that are not applied yet. */
  uncommittedBytes = 0;

  readonly readOnly = new ReadOnly();
  /** Reads that arrived before the leader committed in its own term. */
  earlyReads: Message[] = [];
  /** Reads that may be answered, for the next Ready. */
  readStates: ReadState[] = [];

  /** Messages that can be sent before persisting. */
  messages: Message[] = [];
  /** Messages that must wait for persistence, including those to this node. */
  promises: Message[] = [];

  constructor(settings: RaftSettings, storage: LogStorage) {
    const { hardState, confState } = storage.initialState();
    this.settings = settings;
    this.id = settings.id;
    this.log = new RaftLog(storage);
    this.tracker = new Tracker({
      messagesMax: settings.maxInflightMsgs,
      bytesMax: settings.maxInflightBytes,
    });
    this.tracker.setVoters(fromConfState(confState), this.log.lastIndex);
    this.term = hardState.term;
    this.vote = hardState.vote;
    this.log.commitTo(hardState.commit);
  }

  get hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed };
  }

  get softState(): SoftState {
    return { leader: this.leader, role: this.role };
  }

  /** Whether this node may campaign: it is a voter and has no unstored snapshot. */
  get promotable(): boolean {
    return this.tracker.has(this.id) && this.log.pendingSnapshot === null;
  }

  /** Whether the leader's last message is too recent to elect another. */
  get inLease(): boolean {
    return this.leader !== NONE && this.electionElapsed < this.settings.electionTicks;
  }

  /** Resets all role state for `term`. */
  reset(term: number): void {
    if (term !== this.term) {
      assert(term > this.term, `term ${term} after ${this.term}`);
      this.term = term;
      this.vote = NONE;
    }
    this.leader = NONE;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.electionTimeout = this.#randomTimeout();
    this.ticksToStand = Infinity;
    this.transferee = NONE;
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    this.earlyReads = [];
    this.readOnly.clear();
    this.tracker.reset(this.id, this.log.lastIndex);
  }

  /** Queues a message. Sender and term default to this node's. */
  send(type: MessageType, to: bigint, fields: MessageFields = {}): void {
    const message: Message = {
      type,
      to,
      from: this.id,
      term: TERMLESS.has(type) ? 0 : this.term,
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
      ...fields,
    };
    if (PROMISES.has(type)) this.promises.push(message);
    else {
      assert(to !== this.id, 'only a vote or append response may be sent to the local node');
      this.messages.push(message);
    }
  }

  #randomTimeout(): number {
    const { electionTicks, randBelow } = this.settings;
    return electionTicks + randBelow(electionTicks);
  }
}
