/**
 * The leader's view of one follower, which determines how it sends to it.
 *
 * - `probe`: the match index is unknown. The leader sends one append, then pauses until an append
 *   or heartbeat response.
 * - `replicate`: appends are pipelined, within the inflight limits.
 * - `snapshot`: a snapshot is in flight; appends pause until its outcome is reported.
 *
 * Invariant: `match < next`, and `sentCommit < next` unless a higher commit was sent on purpose.
 */
import { Inflights } from './inflights.ts';
import type { InflightLimits } from './inflights.ts';

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

/** A copy of a {@link Progress} for status reports. */
export type ProgressStatus = {
  readonly state: ProgressState;
  readonly match: number;
  readonly next: number;
  readonly paused: boolean;
  /** Last index of the snapshot in flight, or 0. */
  readonly pendingSnapshot: number;
  readonly recentActive: boolean;
  readonly inflight: number;
  readonly inflightFull: boolean;
};

export class Progress {
  readonly #inflights: Inflights;
  #state: ProgressState = 'probe';
  #match: number;
  #next: number;
  #pendingSnapshot = 0;
  /** Highest commit index sent; the follower commits at most up to what it holds. */
  #sentCommit = 0;
  #flowPaused = false;
  /** Whether the follower has responded since the last quorum check. */
  recentActive: boolean;

  constructor(
    start: { match: number; next: number; recentActive: boolean },
    limits: InflightLimits,
  ) {
    this.#match = start.match;
    this.#next = start.next;
    this.recentActive = start.recentActive;
    this.#inflights = new Inflights(limits);
  }

  get state(): ProgressState {
    return this.#state;
  }

  /** Highest index known to be durable at the follower. */
  get match(): number {
    return this.#match;
  }

  /** Index of the next entry to send. */
  get next(): number {
    return this.#next;
  }

  /** Whether sending is paused. */
  get paused(): boolean {
    return this.#state === 'snapshot' || this.#flowPaused;
  }

  /** Whether an append may carry entries: a follower with full inflights gets only empty ones. */
  get mayCarryEntries(): boolean {
    return this.#state !== 'replicate' || !this.#inflights.full;
  }

  becomeProbe(): void {
    // Probing resumes after a delivered snapshot; the follower may have applied a later one.
    const reached = this.#state === 'snapshot' ? this.#pendingSnapshot : 0;
    this.#enter('probe');
    this.#next = Math.max(this.#match, reached) + 1;
    this.#sentCommit = Math.min(this.#sentCommit, this.#next - 1);
  }

  /** Discards the follower's acknowledgements, and probes from `index` backwards. */
  forgetMatch(index: number): void {
    this.#enter('probe');
    this.#match = 0;
    this.#next = index + 1;
    this.#sentCommit = 0;
  }

  becomeReplicate(): void {
    this.#enter('replicate');
    this.#next = this.#match + 1;
    this.#sentCommit = Math.min(this.#sentCommit, this.#next - 1);
  }

  becomeSnapshot(index: number): void {
    this.#enter('snapshot');
    this.#pendingSnapshot = index;
    this.#next = index + 1;
    this.#sentCommit = index;
  }

  /** Records a snapshot's outcome, and pauses until an append or heartbeat response. */
  snapshotReported(arrived: boolean): void {
    if (!arrived) this.#pendingSnapshot = 0;
    this.becomeProbe();
    this.#flowPaused = true;
  }

  /** Records a sent append with `count` entries, `bytes` of payload and this commit index. */
  sentAppend(count: number, bytes: number, commit: number): void {
    if (this.#state === 'replicate') {
      this.#next += count;
      if (count > 0) this.#inflights.add(this.#next - 1, bytes);
      this.#flowPaused = this.#inflights.full;
    } else if (count > 0) {
      this.#flowPaused = true;
    }
    this.sentCommit(commit);
  }

  sentCommit(commit: number): void {
    this.#sentCommit = commit;
  }

  /** Whether sending `commit` could advance the follower's commit index. */
  canBumpCommit(commit: number): boolean {
    return commit > this.#sentCommit && this.#sentCommit < this.#next - 1;
  }

  /** Unpauses after a heartbeat response. */
  resume(): void {
    this.#flowPaused = false;
  }

  /** Records that the follower has stored up to `index`. @returns false if that is stale. */
  acknowledge(index: number): boolean {
    if (index <= this.#match) return false;
    this.#match = index;
    this.#next = Math.max(this.#next, index + 1);
    this.#flowPaused = false;
    return true;
  }

  freeInflightTo(index: number): void {
    this.#inflights.freeTo(index);
  }

  /**
   * Handles the rejection of the append after index `rejected`; `hint` is the last index where the
   * logs may agree.
   * @returns false if the rejection is stale.
   */
  refuse(rejected: number, hint: number): boolean {
    if (this.#state === 'replicate') {
      if (rejected <= this.#match) return false;
      this.#next = this.#match + 1;
    } else {
      if (this.#next - 1 !== rejected) return false;
      this.#next = Math.max(Math.min(rejected, hint + 1), this.#match + 1);
      this.#flowPaused = false;
    }
    this.#sentCommit = Math.min(this.#sentCommit, this.#next - 1);
    return true;
  }

  status(): ProgressStatus {
    return {
      state: this.#state,
      match: this.#match,
      next: this.#next,
      paused: this.paused,
      pendingSnapshot: this.#pendingSnapshot,
      recentActive: this.recentActive,
      inflight: this.#inflights.count,
      inflightFull: this.#inflights.full,
    };
  }

  #enter(state: ProgressState): void {
    this.#state = state;
    this.#flowPaused = false;
    this.#pendingSnapshot = 0;
    this.#inflights.reset();
  }
}
