/**
 * A hash table of the latest pending write of each ID that has no committed row. Under load, tens
 * of thousands come and go. A Map would add each ID to V8's string table, which costs more than the
 * write itself, and would rehash repeatedly because of the deletions.
 */
import { hashOf } from './id-hash.ts';

/** An uncommitted write: the number of its row, negated for a removal. 0 means none. */
export type Pending = number;

type Entry = {
  readonly id: string;
  readonly hash: number;
  pending: Pending;
  /** In the same bucket. */
  next: Entry | undefined;
};

/** A power of two. */
const BUCKETS_MIN = 64;

const bucketsOf = (length: number): (Entry | undefined)[] => Array.from({ length });

export class PendingRows {
  /** At least one bucket per entry. Writes in flight are bounded, so this never shrinks. */
  #buckets = bucketsOf(BUCKETS_MIN);
  #size = 0;
  /** The last hash, because a lookup is usually followed by a set or delete of the same ID. */
  #lastId = '';
  #lastHash = hashOf('');

  get size(): number {
    return this.#size;
  }

  get(id: string): Pending | undefined {
    return this.#find(id, this.#hashOf(id))?.pending;
  }

  set(id: string, pending: Pending): void {
    const hash = this.#hashOf(id);
    const known = this.#find(id, hash);
    if (known !== undefined) {
      known.pending = pending;
      return;
    }
    if (this.#size === this.#buckets.length) this.#grow();
    this.#link({ id, hash, pending, next: undefined });
    this.#size += 1;
  }

  delete(id: string): void {
    const hash = this.#hashOf(id);
    const gone = this.#find(id, hash);
    if (gone === undefined) return;
    this.#size -= 1;
    const at = hash & (this.#buckets.length - 1);
    let before = this.#buckets[at];
    if (before === gone) this.#buckets[at] = gone.next;
    for (; before !== undefined && before !== gone; before = before.next) {
      if (before.next !== gone) continue;
      before.next = gone.next;
      return;
    }
  }

  *[Symbol.iterator](): Generator<readonly [string, Pending]> {
    for (const first of this.#buckets) {
      for (let entry = first; entry !== undefined; entry = entry.next)
        yield [entry.id, entry.pending];
    }
  }

  #hashOf(id: string): number {
    if (id !== this.#lastId) {
      this.#lastId = id;
      this.#lastHash = hashOf(id);
    }
    return this.#lastHash;
  }

  #find(id: string, hash: number): Entry | undefined {
    let entry = this.#buckets[hash & (this.#buckets.length - 1)];
    while (entry !== undefined && (entry.hash !== hash || entry.id !== id)) entry = entry.next;
    return entry;
  }

  #link(entry: Entry): void {
    const at = entry.hash & (this.#buckets.length - 1);
    entry.next = this.#buckets[at];
    this.#buckets[at] = entry;
  }

  #grow(): void {
    const before = this.#buckets;
    this.#buckets = bucketsOf(2 * before.length);
    for (let entry of before) {
      while (entry !== undefined) {
        const { next } = entry;
        this.#link(entry);
        entry = next;
      }
    }
  }
}
