/**
 * A manager's stable storage: the raft log, the hard state and the newest snapshot.
 *
 * The core reads it as `LogStorage`, and the driver writes it. Once a write's promise resolves, the
 * write survives kill -9 and power loss.
 */
import type { RaftMember } from '../../../../shared/wire/gen/raft.ts';
import type { ConfState } from '../../../../shared/wire/gen/raftpb.ts';
import type { LogStorage } from '../core/storage.ts';
import type { Persist } from '../core/ready.ts';

/** A snapshot's metadata; its content is the store's. */
export type SnapshotMeta = {
  /** The last log entry it covers. */
  readonly index: number;
  readonly term: number;
  readonly confState: ConfState;
  readonly members: readonly RaftMember[];
  /** Permanently removed members. */
  readonly removed: readonly bigint[];
};

/** A snapshot from the leader, which replaces everything up to its index. */
export type ReceivedSnapshot = {
  readonly meta: SnapshotMeta;
  /** Must be iterable more than once. */
  readonly chunks: Iterable<Uint8Array>;
};

/** The content can be read once, until disposal, even if a newer snapshot is stored meanwhile. */
export type StoredSnapshot = Disposable & {
  readonly meta: SnapshotMeta;
  /** Bytes of all chunks. */
  readonly bytes: number;
  readonly chunks: Iterable<Uint8Array>;
};

export interface DurableLog extends LogStorage, AsyncDisposable {
  /** This manager's member record; undefined in a new log. */
  member(): RaftMember | undefined;
  /** The members and their addresses at the time when this manager joined. */
  peers(): readonly RaftMember[];
  saveMember(member: RaftMember, peers?: readonly RaftMember[]): Promise<void>;
  /**
   * Atomically stores a Ready's `persist`; calls must not overlap. `received` is given exactly when
   * there is a snapshot, and replaces the whole log.
   */
  save(persist: Persist, received?: ReceivedSnapshot): Promise<void>;
  /** Stores a local snapshot chunk by chunk, and deletes the previous one. It may free the chunks. */
  saveSnapshot(meta: SnapshotMeta, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  /** The newest snapshot. The caller must dispose of it. */
  readSnapshot(): StoredSnapshot | undefined;
  /** Deletes entries up to `index`, which a snapshot must cover. */
  compact(index: number): Promise<void>;
  /** Removes data left over from a crash. Call it at startup, before any save. */
  removeLeftovers(): Promise<void>;
  /** Bytes of the newest snapshot's content; 0 without one. */
  snapshotBytes(): number;
  /** Bytes on disk. */
  sizeBytes(): number;
}
