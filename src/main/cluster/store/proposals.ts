/**
 * The interface between the store and the raft log.
 *
 * The store proposes entries, each an encoded `InternalRaftRequest`. The log reports committed
 * entries in order, and the store applies them. Several entries are in flight at a time. When
 * leadership is lost, all of them are aborted. The next leader may still commit such an entry,
 * which is then applied from its bytes like any remote one.
 */

/** Maximum entry size. */
export const ENTRY_BYTES_MAX = 1_572_864;
/** Changes after which a batch starts its next transaction. */
export const BATCH_CHANGES_MAX = 200;
/** Bytes after which a batch starts its next transaction. */
export const BATCH_BYTES_MAX = (ENTRY_BYTES_MAX * 3) / 4;

/** The store's view of the raft log. */
export interface Log {
  /** Index of the last entry in the local log, committed or not. */
  readonly lastIndex: number;
  /** Whether this manager leads, and has applied all entries from before its election. */
  readonly leading: boolean;
  /**
   * Appends an entry and starts to replicate it. Never calls back into the store synchronously. The
   * log takes ownership of `bytes`, which must not be modified.
   * @throws StoreError NOT_LEADER
   */
  propose(bytes: Uint8Array): { readonly index: number };
}

/** The log's callbacks, called in log order and never from within `propose`. */
export interface LogFollower {
  /**
   * Called when entry `index` is committed. `bytes` is undefined for entries without store content
   * (membership changes, a new term's empty entry). A local entry that was not aborted is
   * recognized by its index and is not decoded again.
   */
  committed(index: number, bytes: Uint8Array | undefined): void;
  /** Called when leadership is lost: all writes in flight fail with LEADERSHIP_LOST. */
  abort(): void;
}
