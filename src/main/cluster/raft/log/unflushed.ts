/** Encrypted records that are in the journal but not yet in the database. */

export type Unflushed = {
  readonly entries: ReadonlyMap<number, Buffer>;
  readonly state: ReadonlyMap<string, Buffer>;
};

export class UnflushedRecords {
  #entries = new Map<number, Buffer>();
  #state = new Map<string, Buffer>();
  #entryBytes = 0;

  /** Counts only entries; the state is small. */
  get bytes(): number {
    return this.#entryBytes;
  }

  /** The lowest index; Infinity when there is no entry. Entries are added in order, and removed from the end. */
  get firstIndex(): number {
    return this.#entries.keys().next().value ?? Infinity;
  }

  addEntry(index: number, encrypted: Buffer): void {
    this.#entries.set(index, encrypted);
    this.#entryBytes += encrypted.length;
  }

  removeEntry(index: number): void {
    this.#entryBytes -= this.#entries.get(index)?.length ?? 0;
    this.#entries.delete(index);
  }

  setState(key: string, encrypted: Buffer): void {
    this.#state.set(key, encrypted);
  }

  /** Returns all records for a flush, and resets. */
  take(): Unflushed {
    const taken = { entries: this.#entries, state: this.#state };
    this.#entries = new Map();
    this.#state = new Map();
    this.#entryBytes = 0;
    return taken;
  }
}
