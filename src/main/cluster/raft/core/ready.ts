/**
 * The core's only output: a batch of work for the shell.
 *
 * For each Ready, the shell must do this, in order:
 * 1. Send `sendNow`, at any time.
 * 2. Store `persist`. A snapshot replaces the log and precedes the entries; entries replace
 *    everything from the first one's index on. If `persist.mustSync`, sync this and all earlier
 *    writes.
 * 3. After that, send `sendAfterPersist`.
 * 4. Apply the snapshot of `persist`, if any, then `committed` in order, calling
 *    `RawNode.applyConfChange` for each configuration change.
 * 5. Call `RawNode.advance`.
 *
 * Steps, ticks and proposals may continue between `ready` and `advance`. The next Ready must wait.
 * So must an incoming MsgSnap, whose members would take effect before the entries being applied.
 */
import type { Entry, HardState, Message, Snapshot } from '../../../../shared/wire/gen/raftpb.ts';
import type { SoftState } from './raft-state.ts';
import type { ReadState } from './read-only.ts';

export type Persist = {
  /** The new hard state, or `null` when it is unchanged. */
  readonly hardState: HardState | null;
  /** Replaces the whole log and state. */
  readonly snapshot: Snapshot | null;
  readonly entries: readonly Entry[];
  /** Whether this must be durable. A commit index alone may be lost in a crash. */
  readonly mustSync: boolean;
};

export type Ready = {
  /** The new role and leader, or `null` when they are unchanged. */
  readonly softState: SoftState | null;
  /** Reads that may be answered once their index is applied. */
  readonly readStates: readonly ReadState[];
  readonly persist: Persist;
  readonly sendNow: readonly Message[];
  /** Messages that depend on `persist` being durable. */
  readonly sendAfterPersist: readonly Message[];
  readonly committed: readonly Entry[];
};
