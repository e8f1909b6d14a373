/**
 * A write's lifecycle: it is applied to the head, then either undone with its transaction, or
 * proposed in a log entry and finally committed or dropped.
 */
import type { Timestamp } from '../../../shared/wire/gen/well-known.ts';
import type { Writer } from '../../../shared/wire/runtime.ts';
import type { Change } from './transaction.ts';
import type { Kind } from './view.ts';

/** What a write does, as numbered on the wire. */
export const ACTION = { create: 1, update: 2, remove: 3 } as const;
export type Action = keyof typeof ACTION;

/** One write on the head, not yet committed. */
export interface PendingWrite {
  readonly kind: Kind;
  readonly action: Action;
  /** Upper bound of the bytes that `encode` writes. */
  readonly bytesMax: number;
  /** Prepends the object's bytes to `writer`. */
  encode(writer: Writer): void;
  /** Undoes the write. Writes are undone newest first, in the turn in which they were made. */
  undo(): void;
  /** Moves the write from the head to the committed state. */
  commit(): Change;
  /** Frees what only the listeners needed, after they have run. */
  settle(): void;
  /** Frees a write that will never commit. The table's overlay is cleared separately. */
  drop(): void;
}

/** The context shared by the writes of one transaction. */
export interface WriteContext {
  /** The minimum `meta.version.index` of the writes; see `nextVersion`. */
  readonly version: number;
  readonly now: Timestamp;
  /** Records a write that was applied to the head. */
  add(write: PendingWrite): void;
}

/**
 * The next version of an object with version `stored`. It increases even if the log has not grown,
 * as within one turn, so that a stale update is always detected.
 */
export function nextVersion(context: WriteContext, stored: number): number {
  return Math.max(context.version, stored + 1);
}

/** Converts Unix milliseconds to a protobuf Timestamp. */
export function timestampOf(ms: number): Timestamp {
  const seconds = Math.floor(ms / 1000);
  return { seconds, nanos: Math.round((ms - seconds * 1000) * 1e6) };
}
