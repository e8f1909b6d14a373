/** Encrypted records that wait for the database's next transaction. */

export type Unflushed = {
  readonly entries: ReadonlyMap<number, Buffer>;
  readonly state: ReadonlyMap<string, Buffer>;
};

export class UnflushedRecords {
  #entries = new Map<number, Buffer>();
  #state = new Map<string, Buffer>();

  /** The lowest index; Infinity when there is no entry. Entries are added in order, and removed from the end. */
  get firstIndex(): number {
    return this.#entries.keys().next().value ?? Infinity;
  }

  addEntry(index: number, encrypted: Buffer): void {
    this.#entries.set(index, encrypted);
  }

  removeEntry(index: number): void {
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
    return taken;
  }
}
