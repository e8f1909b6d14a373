/** An in-memory cache of the log's newest entries. */
import type { Entry } from '../../../../shared/wire/gen/raftpb.ts';

/** The cache's maximum payload bytes, and the size that eviction shrinks it to. */
const BYTES_MAX = 32 * 1024 * 1024;
const BYTES_MIN = BYTES_MAX / 2;

/** What `trim` keeps at least, so that a slightly lagging follower is served from memory. */
const RECENT = { entries: 1024, bytes: 2 * 1024 * 1024 } as const;

/** What `trim` keeps at most, because the parts of sent files make large entries. */
const RECENT_BYTES_MAX = 4 * 1024 * 1024;

export class EntryCache {
  #entries: Entry[] = [];
  #bytes = 0;

  /** Index of the first cached entry; Infinity if there is none. */
  get first(): number {
    return this.#entries[0]?.index ?? Infinity;
  }

  /** Appends the next entry. */
  push(entry: Entry): void {
    this.#entries.push(entry);
    this.#bytes += sizeOf(entry);
    if (this.#bytes <= BYTES_MAX) return;
    // Evict half at once, to amortize the cost of moving the rest.
    let drop = 0;
    let bytes = this.#bytes;
    for (const old of this.#entries) {
      if (bytes <= BYTES_MIN) break;
      bytes -= sizeOf(old);
      drop += 1;
    }
    this.#drop(0, drop);
  }

  /** Entries of `[from, end)`; undefined unless all are cached. */
  slice(from: number, end: number): readonly Entry[] | undefined {
    const { first } = this;
    return from < first ? undefined : this.#entries.slice(from - first, end - first);
  }

  /** Forgets entries from `index` on. */
  truncate(index: number): void {
    const keep = Math.max(0, index - (this.#entries[0]?.index ?? index));
    this.#drop(keep, Infinity);
  }

  /** Forgets entries up to `index`. */
  compact(index: number): void {
    this.#drop(0, Math.max(0, index + 1 - (this.#entries[0]?.index ?? index + 1)));
  }

  /** Forgets the entries before `end`, except recent ones. */
  trim(end: number): void {
    const stored = end - this.first;
    const most = this.#entries.length - RECENT.entries;
    let drop = 0;
    let bytes = this.#bytes;
    for (const old of this.#entries) {
      const isTooLarge = bytes > RECENT_BYTES_MAX;
      bytes -= sizeOf(old);
      if (drop >= stored || (!isTooLarge && (drop >= most || bytes < RECENT.bytes))) break;
      drop += 1;
    }
    this.#drop(0, drop);
  }

  #drop(from: number, count: number): void {
    for (const entry of this.#entries.splice(from, count)) this.#bytes -= sizeOf(entry);
  }
}

const sizeOf = (entry: Entry): number => entry.data?.length ?? 0;
