/**
 * An LRU cache of *pools* (sets of eligible nodes, see `pool.ts`), keyed by a task spec's filters
 * and preferences. There are two special kinds:
 *
 * - A *flat* pool ignores the preferences.
 * - A *narrow* pool omits full nodes. A task spec gets one after its searches have skipped as many
 *   full nodes as the cluster has nodes, because building it costs no more than that.
 */
import type { CompiledProfile } from './compiled-profile.ts';
import type { NodeTable } from './node-table.ts';
import { Pool, type PoolKind } from './pool.ts';

/** The limit on the total number of nodes in all cached pools. Each takes about 14 bytes. */
const POOLED_NODES_MAX = 16_000_000;
const POOLS_MIN = 16;

const FLAT = { levels: [], isPacked: false } as const;

/** A cache entry for one pool. */
type Kept = {
  readonly key: string;
  readonly pool: Pool;
  readonly isNarrow: boolean;
  /** The logical time of its last use. */
  usedAt: number;
  /** False once the pool was evicted. */
  isKept: boolean;
};

export class Pools {
  readonly #nodes: NodeTable;
  readonly #byKey = new Map<string, Kept>();
  /**
   * The last pool returned by `get` (`#trees`) and by `flat` (`#flats`) for each profile. These
   * save a lookup by the long cache key.
   */
  readonly #trees = new WeakMap<CompiledProfile, Kept>();
  readonly #flats = new WeakMap<CompiledProfile, Kept>();
  #clock = 0;

  constructor(nodes: NodeTable) {
    this.#nodes = nodes;
  }

  /** Returns the up-to-date set of nodes that are eligible for these placement requirements. */
  get(profile: CompiledProfile): Pool {
    if (profile.prefersNothing) return this.flat(profile);
    const { levels, isPacked } = profile;
    const isNarrow = this.#isNarrow(profile);
    let kept = this.#trees.get(profile);
    if (kept === undefined || kept.isNarrow !== isNarrow || !kept.isKept) {
      const key = isNarrow ? profile.narrowKey : profile.poolKey;
      kept = this.#keep(key, profile, { levels, isPacked, isNarrow });
      this.#trees.set(profile, kept);
    }
    return this.#use(kept);
  }

  /** Like `get`, but ignores the placement preferences, so that all nodes are in one group. */
  flat(profile: CompiledProfile): Pool {
    const isNarrow = this.#isNarrow(profile);
    let kept = this.#flats.get(profile);
    if (kept === undefined || kept.isNarrow !== isNarrow || !kept.isKept) {
      const key = isNarrow ? profile.flatNarrowKey : profile.flatKey;
      kept = this.#keep(key, profile, { ...FLAT, isNarrow });
      this.#flats.set(profile, kept);
    }
    return this.#use(kept);
  }

  #isNarrow(profile: CompiledProfile): boolean {
    return profile.wasted > this.#nodes.size;
  }

  #use(kept: Kept): Pool {
    kept.usedAt = ++this.#clock;
    kept.pool.sync();
    return kept.pool;
  }

  #keep(key: string, profile: CompiledProfile, kind: PoolKind): Kept {
    const known = this.#byKey.get(key);
    if (known !== undefined) return known;
    const pool = new Pool(this.#nodes, profile, kind);
    const kept = { key, pool, isNarrow: kind.isNarrow, usedAt: ++this.#clock, isKept: true };
    this.#byKey.set(key, kept);
    this.#giveUpOldest();
    return kept;
  }

  #giveUpOldest(): void {
    const poolsMax = Math.max(POOLS_MIN, POOLED_NODES_MAX / Math.max(1, this.#nodes.size));
    if (this.#byKey.size <= poolsMax) return;
    let [oldest] = this.#byKey.values();
    for (const kept of this.#byKey.values()) {
      if (oldest === undefined || kept.usedAt < oldest.usedAt) oldest = kept;
    }
    if (oldest === undefined) return;
    oldest.isKept = false;
    this.#byKey.delete(oldest.key);
  }
}
