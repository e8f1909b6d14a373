/**
 * The shell around the raft core. It feeds the core ticks, messages and proposals, and
 * `ready-loop.ts` carries out the results.
 *
 * Proposals accumulate for the next Ready while one is being written, which gives group commit.
 */
import assert from 'node:assert/strict';
import type { RaftMember } from '../../../shared/wire/gen/raft.ts';
import { ConfChangeType, type Message } from '../../../shared/wire/gen/raftpb.ts';
import { REAL_TURNS, type Cancel, type Turns } from '../../base/kit/turns.ts';
import type { Log as Logger } from '../../log.ts';
import type { Log } from '../store/proposals.ts';
import { StoreError } from '../store/transaction.ts';
import { AppliedState, type StateMachine } from './applied-state.ts';
import type { RaftSettings } from './core/config.ts';
import { RawNode } from './core/raw-node.ts';
import type { Refusal } from './core/refusal.ts';
import type { LogStorage } from './core/storage.ts';
import { Leadership } from './leadership.ts';
import type { DurableLog } from './log/durable-log.ts';
import { type MembershipChange, MembershipChanges } from './membership-changes.ts';
import { PersistThenSend } from './persist-then-send.ts';
import { ReadyLoop } from './ready-loop.ts';
import { Reads } from './reads.ts';
import type { SnapshotSource } from './snapshot-source.ts';
import { Snapshots, type SnapshotsOptions } from './snapshots.ts';

/** Defaults of the cluster's raft configuration. */
export const RAFT = {
  tickMs: 1000,
  snapshotInterval: 10_000,
  entriesForSlowFollowers: 500,
  /** Approximate limit on the encoded bytes applied per Ready. */
  applyBytesMax: 1024 * 1024,
} as const;

export type DriverOptions = {
  readonly log: DurableLog;
  readonly machine: StateMachine;
  /** Defaults to the log's member record. */
  readonly member?: RaftMember;
  readonly randBelow: (limit: number) => number;
  readonly logger: Logger;
  readonly tickMs?: number;
  /** Defaults to the real event loop. */
  readonly turns?: Turns;
  readonly settings?: Partial<
    Pick<
      RaftSettings,
      'electionTicks' | 'heartbeatTicks' | 'preVote' | 'maxSizePerMsg' | 'maxInflightMsgs' | 'trace'
    >
  >;
  /** Called for each check, because the cluster's configuration may change. */
  readonly snapshotEvery: SnapshotsOptions['every'];
  /** Sends messages to peers. A MsgSnap has no data; the transport calls `openSnapshot`. */
  readonly send: (messages: readonly Message[]) => void;
  /** Called when leadership is gained (after the whole log is applied) or lost. */
  readonly onLeadership: (leading: boolean) => void;
  /** Called when the leader changes; 0 if it is unknown. */
  readonly onLeader?: (raftId: bigint) => void;
  /** Called when a member is added or removed, or changes its address. */
  readonly onMembers?: () => void;
  /** Called after a disk failure. Durability is lost, so the process must exit. */
  readonly onFatal: (error: unknown) => void;
};

const OLDER_COPY_TEXT =
  'the raft log lacks entries that this manager has acknowledged, as after a restore from a copy; fetching them from the leader';

const LOST_TEXT = 'raft: failed to process the request: node lost leader status';

export class RaftDriver implements Log {
  readonly #options: DriverOptions;
  readonly #turns: Turns;
  readonly #applied: AppliedState;
  readonly #snapshots: Snapshots;
  readonly #stable: PersistThenSend;
  readonly #leadership = new Leadership((leading) => this.#onLeadership(leading));
  readonly #changes: MembershipChanges;
  readonly #reads: Reads;
  #node: RawNode | undefined;
  #loop: ReadyLoop | undefined;
  #stopTicks: Cancel | undefined;
  #areTicksPaused = false;
  #stopped = false;
  /** This leader has proposed its own removal, so no entry may follow: see `propose`. */
  #leaving = false;

  constructor(options: DriverOptions) {
    this.#options = options;
    const { log, machine, logger } = options;
    this.#turns = options.turns ?? REAL_TURNS;
    this.#changes = new MembershipChanges(this.#unlikelyElsewhere(), (change) => {
      const node = this.#leadingNode();
      checkTaken(node.proposeConfChange(change));
      this.#leaving =
        change.type === ConfChangeType.ConfChangeRemoveNode && change.nodeId === node.id;
      this.#wake();
    });
    this.#applied = new AppliedState({
      machine,
      reconfigure: (change) => {
        this.#resumeTicks();
        return this.#started.applyConfChange(change);
      },
      onMembers: () => options.onMembers?.(),
      onChange: (id) => this.#changes.applied(id),
    });
    this.#snapshots = new Snapshots({
      log,
      machine,
      logger,
      applied: this.#applied,
      every: options.snapshotEvery,
      voters: () => this.#node?.status().voters ?? [],
      wake: () => this.#wake(),
    });
    this.#stable = new PersistThenSend(log, options.send);
    this.#reads = new Reads({
      raftId: () => this.#started.id,
      firstRequest: this.#unlikelyElsewhere(),
      retryTicks: 1 + (options.settings?.heartbeatTicks ?? 1),
      ask: (context) => this.#started.readIndex(context),
    });
  }

  /** Restores the snapshot and starts the raft node. Resolves when the log is replayed. */
  async start(): Promise<void> {
    const { log, randBelow, settings } = this.#options;
    const member = this.#options.member ?? log.member();
    assert(member !== undefined, 'the raft log has no member record');
    await log.removeLeftovers();
    using stored = log.readSnapshot();
    if (stored !== undefined) {
      await this.#applied.restore(stored);
      this.#snapshots.restored(stored.meta.index);
    }
    if (this.#stopped) return;
    const node = (this.#node = new RawNode({
      id: member.raftId,
      storage: this.#storage(),
      stepDownOnRemoval: true,
      applied: this.appliedIndex,
      randBelow,
      maxCommittedSizePerReady: RAFT.applyBytesMax,
      maxSizePerMsg: 65_535,
      trace: (event) => {
        if (event.kind === 'entries-lost') this.#options.logger.warn(event, OLDER_COPY_TEXT);
      },
      ...settings,
    }));
    this.#loop = this.#loopOn(node);
    await this.#loop.run();
    if (this.#stopped) return;
    // A sole voter need not wait for the election timeout.
    if (node.isSoleVoter) node.campaign();
    this.#startTicks();
    this.#wake();
  }

  /** Stops the raft node; resolves when all writes have finished. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#stopTicks?.();
    this.#reads.end();
    await this.#loop?.stop();
    await this.#snapshots.end();
    this.#leadership.lose();
    await this.#stable.flush();
  }

  get lastIndex(): number {
    return this.#node?.lastIndex ?? this.#options.log.lastIndex();
  }

  get leading(): boolean {
    return this.#leadership.leading;
  }

  /** The current term if this member leads and accepts proposals; otherwise undefined. */
  get leadingTerm(): number | undefined {
    return this.leading ? this.#node?.term : undefined;
  }

  /** Whether this member is raft's leader, even if it does not accept proposals right now. */
  get isLeader(): boolean {
    return this.#leadership.isLeader;
  }

  get isSoleVoter(): boolean {
    return this.#node?.isSoleVoter === true;
  }

  get appliedIndex(): number {
    return this.#applied.index;
  }

  /** The core's status, for `cluster status` and metrics. */
  status(): ReturnType<RawNode['status']> | undefined {
    return this.#node?.status();
  }

  members(): readonly RaftMember[] {
    return this.#applied.members();
  }

  /** Whether a member was permanently removed. */
  isRemoved(raftId: bigint): boolean {
    return this.#applied.isRemoved(raftId);
  }

  /** The IDs of permanently removed members. */
  removed(): readonly bigint[] {
    return this.#applied.removed();
  }

  /**
   * Resolves when a majority has confirmed the leader and this member has applied everything
   * committed before the call. A read after that is linearizable. Keeps waiting while there is no
   * leader, or this member has not started.
   * @throws ReadsEnded if this member was stopped; the signal's reason
   */
  readIndex(signal: AbortSignal): Promise<void> {
    // No other member can commit, and this one applies a write before it acknowledges it.
    if (this.isSoleVoter && this.leading && !this.#stopped) return Promise.resolve();
    const answered = this.#reads.wait(signal);
    this.#wake();
    return answered;
  }

  /**
   * Adds, updates or removes a member; resolves when this member has applied the change.
   * @throws StoreError NOT_LEADER, or LEADERSHIP_LOST, after which the change may still commit
   */
  changeMembership(change: MembershipChange): Promise<void> {
    return this.#changes.make(change);
  }

  /**
   * Resolves when the stored snapshot covers everything applied so far.
   * @throws if it cannot be stored, or this member was stopped
   */
  takeSnapshot(): Promise<void> {
    if (!this.#stopped) return this.#snapshots.taken();
    return Promise.reject(new Error('this member was stopped'));
  }

  /** Opens the newest snapshot for sending. The caller must dispose of it. */
  openSnapshot(): SnapshotSource {
    return this.#snapshots.open();
  }

  /**
   * Transfers leadership. This member stops leading immediately, and resumes if the other has not
   * taken over within an election timeout.
   */
  transferLeadership(to: bigint): void {
    this.#node?.transferLeadership(to);
    this.#stirred();
  }

  /** Reports that the last message to a member was not delivered. */
  reportUnreachable(raftId: bigint): void {
    this.#node?.reportUnreachable(raftId);
    this.#wake();
  }

  /** Reports that a member's process seems to have exited, which speeds up an election. */
  reportGone(raftId: bigint): void {
    this.#node?.reportGone(raftId);
    this.#wake();
  }

  /** Reports whether a snapshot was delivered to a member. */
  reportSnapshot(raftId: bigint, arrived: boolean): void {
    this.#node?.reportSnapshot(raftId, arrived);
    this.#wake();
  }

  /**
   * Appends an entry. A leader that is removing itself refuses: with the longest log it would later
   * vote for no one, and members that have not seen its removal would need its vote.
   * @throws StoreError NOT_LEADER
   */
  propose(bytes: Uint8Array): { readonly index: number } {
    const node = this.#leadingNode();
    if (this.#leaving) throw new StoreError('NOT_LEADER', LOST_TEXT);
    checkTaken(node.propose(bytes));
    this.#loop?.hurry(); // the store has already batched this turn's writes
    return { index: node.lastIndex };
  }

  /** Processes a peer's message. @throws WireError if it carries an unreadable snapshot */
  receive(message: Message): void {
    this.#loop?.step(message);
    this.#stirred();
  }

  #startTicks(): void {
    this.#areTicksPaused = false;
    this.#stopTicks = this.#turns.every(this.#options.tickMs ?? RAFT.tickMs, () => this.#tick());
  }

  #resumeTicks(): void {
    if (this.#areTicksPaused && !this.#stopped) this.#startTicks();
  }

  #tick(): void {
    this.#node?.tick();
    this.#reads.tick();
    this.#stirred();
    // A sole leader sends no heartbeats and cannot lose its quorum.
    this.#areTicksPaused = this.isSoleVoter && this.leading && this.#reads.isEmpty;
    if (this.#areTicksPaused) this.#stopTicks?.();
  }

  get #started(): RawNode {
    assert(this.#node !== undefined, 'the driver was not started');
    return this.#node;
  }

  #leadingNode(): RawNode {
    if (this.#node !== undefined && this.leading && !this.#stopped) return this.#node;
    throw new StoreError('NOT_LEADER', LOST_TEXT);
  }

  /** A random counter base, to avoid collisions with other members and earlier runs. */
  #unlikelyElsewhere(): bigint {
    return BigInt(1 + this.#options.randBelow(0x7fff_ffff)) << 32n;
  }

  /** Called after any input that may affect leadership. */
  #stirred(): void {
    if (this.#node !== undefined) this.#leadership.followHandover(this.#node, this.appliedIndex);
    this.#wake();
  }

  #wake(): void {
    this.#loop?.wake();
  }

  #failed(error: unknown): void {
    this.#stopped = true;
    this.#stopTicks?.();
    this.#reads.end();
    this.#snapshots.failed(error);
    this.#options.onFatal(error);
  }

  /** Fails the writes in flight, then notifies the leader-only components. */
  #onLeadership(leading: boolean): void {
    if (!leading) {
      this.#resumeTicks();
      this.#changes.lost(new StoreError('LEADERSHIP_LOST', LOST_TEXT));
      this.#leaving = false;
      this.#options.machine.abort();
    }
    this.#options.onLeadership(leading);
  }

  #loopOn(node: RawNode): ReadyLoop {
    return new ReadyLoop({
      node,
      turns: this.#turns,
      stable: this.#stable,
      applied: this.#applied,
      snapshots: this.#snapshots,
      leadership: this.#leadership,
      reads: this.#reads,
      onLeader: (raftId) => this.#options.onLeader?.(raftId),
      onFatal: (error) => this.#failed(error),
    });
  }

  /** The core's view of the log. */
  #storage(): LogStorage {
    const { log } = this.#options;
    return {
      initialState: () => log.initialState(),
      firstIndex: () => log.firstIndex(),
      lastIndex: () => log.lastIndex(),
      term: (index) => log.term(index),
      entries: (from, end, bytesMax) => log.entries(from, end, bytesMax),
      snapshot: () => this.#snapshots.newest(),
    };
  }
}

/** @throws StoreError NOT_LEADER */
function checkTaken(refusal: Refusal | null): void {
  if (refusal === null) return;
  throw new StoreError('NOT_LEADER', `raft: proposal refused: ${refusal.code}`);
}
