/**
 * The recent changes of a table, encoded once for all readers (JRN1, JRN3). Changes are encoded when the first
 * reader asks, so several changes of one key become one record, and a table without readers encodes nothing. Pure.
 */

/** The entries that are kept may take this much for each record of the table. A snapshot takes about half. */
const KEPT_BYTES_PER_RECORD = 128;
/** Unread changes may exceed twice the size of the table by this many. */
const SPARE_CHANGES = 64;

/** Something encoded, with its size in bytes. */
export type Sized = { readonly length: number };

export type JournalTable<Key, Entry = Uint8Array> = {
  /** The number of records. */
  readonly size: number;
  /** Whether a node applies the entries of a message as one change. Only then may it get an earlier snapshot. */
  readonly isAppliedAtOnce?: boolean;
  /** The current state of these keys, some of which may have been removed. */
  encodeChanges(keys: ReadonlySet<Key>, sequence: number): Entry;
  encodeSnapshot(sequence: number): Entry;
};

type Snapshot<Entry> = { readonly sequence: number; readonly entry: Entry };

export class Journal<Key, Entry extends Sized = Uint8Array> {
  readonly #table: JournalTable<Key, Entry>;
  /** The listeners of readers that are up to date. */
  readonly #waiting = new Set<() => void>();
  /** Keys that changed after the last entry. Undefined while every reader needs a snapshot anyway. */
  #changed: Set<Key> | undefined;
  #entries: Entry[] = [];
  #entryBytes = 0;
  #sequence = 0;
  /** Kept only while all entries after it are. */
  #snapshot: Snapshot<Entry> | undefined;

  constructor(table: JournalTable<Key, Entry>) {
    this.#table = table;
  }

  /** The position of a reader after `read`. */
  get sequence(): number {
    return this.#sequence;
  }

  /** Call after the table has changed. */
  record(key: Key): void {
    if (this.#waiting.size > 0) {
      for (const listener of this.#waiting) listener();
      this.#waiting.clear();
    }
    if (this.#changed === undefined) return;
    const { size } = this.#table;
    if (size === 0 || this.#changed.add(key).size > 2 * size + SPARE_CHANGES) this.#forget();
  }

  /** Calls the listener once, at the next change. It must not read the table, which may be half changed. */
  once(listener: () => void): void {
    this.#waiting.add(listener);
  }

  off(listener: () => void): void {
    this.#waiting.delete(listener);
  }

  /** The entries after a position. They begin with a snapshot for a reader that has none, or is too far behind. */
  read(position: number | undefined): readonly Entry[] {
    this.#append();
    if (position !== undefined && this.#hasEntriesAfter(position)) return this.#after(position);
    if (this.#snapshot !== undefined) {
      const { entry, sequence } = this.#snapshot;
      const entries = this.#after(sequence);
      const bytesMax = this.#table.isAppliedAtOnce === true ? entry.length : 0;
      if (byteLength(entries) <= bytesMax) return [entry, ...entries];
    }
    const entry = this.#table.encodeSnapshot(this.#sequence);
    this.#snapshot = { sequence: this.#sequence, entry };
    return [entry];
  }

  #hasEntriesAfter(position: number): boolean {
    return position >= this.#sequence - this.#entries.length;
  }

  #after(position: number): readonly Entry[] {
    return this.#entries.slice(this.#entries.length - (this.#sequence - position));
  }

  #append(): void {
    this.#changed ??= new Set();
    if (this.#changed.size === 0) return;
    this.#sequence += 1;
    const entry = this.#table.encodeChanges(this.#changed, this.#sequence);
    this.#changed.clear();
    this.#entries.push(entry);
    this.#entryBytes += entry.length;
    const bytesMax = this.#table.size * KEPT_BYTES_PER_RECORD;
    while (this.#entryBytes > bytesMax && this.#entries.length > 1)
      this.#entryBytes -= this.#entries.shift()?.length ?? 0;
    if (this.#snapshot && !this.#hasEntriesAfter(this.#snapshot.sequence))
      this.#snapshot = undefined;
  }

  /** Skips a sequence number, so that all readers are behind. */
  #forget(): void {
    this.#sequence += 1;
    this.#changed = undefined;
    this.#entries = [];
    this.#entryBytes = 0;
    this.#snapshot = undefined;
  }
}

export const byteLength = (parts: readonly Sized[]): number =>
  parts.reduce((sum, { length }) => sum + length, 0);
