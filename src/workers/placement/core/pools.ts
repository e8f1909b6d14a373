/**
 * An LRU cache of pools, keyed by a profile's filters and preferences. Once a profile's searches
 * have skipped as many full nodes as the cluster has nodes, it gets a narrow pool, which omits them
 * and costs no more than that to build. A flat pool ignores preferences.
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
   * Each profile's last pool, with and without its preferences. These save a look-up by the long
   * cache key.
   */
  readonly #trees = new WeakMap<CompiledProfile, Kept>();
  readonly #flats = new WeakMap<CompiledProfile, Kept>();
  #clock = 0;

  constructor(nodes: NodeTable) {
    this.#nodes = nodes;
  }

  /** The pool of a profile, up to date. */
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

  /** The up-to-date pool of a profile, ignoring its preferences. */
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
