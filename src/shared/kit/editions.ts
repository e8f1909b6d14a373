/** Maps that list their changes since an edition, for readers that each follow at their own pace. */
import { deepEqual } from './deep-equal.ts';

/** How many more tombstones than values a map keeps. Beyond that, a snapshot is smaller than the removals. */
const SPARE_TOMBSTONES = 100;

/** Numbers the changes of a group of maps. A reader that has nothing is at edition 0. */
export class Editions {
  #current = 1;
  readonly #messages = new Map<string, Uint8Array | undefined>();

  get current(): number {
    return this.#current;
  }

  next(): number {
    if (this.#messages.size > 0) this.#messages.clear();
    return ++this.#current;
  }

  /** Encodes a message once in each edition, for all readers that ask with the same key. */
  encodeOnce(key: string, encode: () => Uint8Array | undefined): Uint8Array | undefined {
    if (!this.#messages.has(key)) this.#messages.set(key, encode());
    return this.#messages.get(key);
  }
}

export type MapChanges<Value> = {
  readonly changed: readonly (readonly [string, Value])[];
  readonly removed: readonly string[];
};

const NO_CHANGES: MapChanges<never> = { changed: [], removed: [] };

export class EditionMap<Value> {
  readonly #editions: Editions;
  /** An entry without a value is a tombstone. */
  readonly #entries = new Map<string, { edition: number; value: Value | undefined }>();
  #size = 0;
  #lastChange = 0;
  /** The removals up to this edition are forgotten. */
  #floor = 1;

  constructor(editions: Editions) {
    this.#editions = editions;
  }

  get(key: string): Value | undefined {
    return this.#entries.get(key)?.value;
  }

  /** Undefined removes the key. An equal value is not a change. */
  set(key: string, value: Value | undefined): void {
    const old = this.get(key);
    if (deepEqual(old, value)) return;
    if (this.#entries.size > 2 * this.#size + SPARE_TOMBSTONES) this.#dropTombstones();
    this.#size += Number(value !== undefined) - Number(old !== undefined);
    this.#lastChange = this.#editions.next();
    this.#entries.set(key, { edition: this.#lastChange, value });
  }

  /** Whether a reader at this edition needs a snapshot instead of the changes. */
  needsSnapshot(known: number): boolean {
    return known < this.#floor;
  }

  hasChanged(known: number): boolean {
    return this.#lastChange > known;
  }

  /** Edition 0 gives a snapshot: all values, and no removals. */
  since(known: number): MapChanges<Value> {
    if (!this.hasChanged(known)) return NO_CHANGES;
    const changed: [string, Value][] = [];
    const removed: string[] = [];
    for (const [key, { edition, value }] of this.#entries) {
      if (edition <= known) continue;
      if (value !== undefined) changed.push([key, value]);
      else if (known > 0) removed.push(key);
    }
    return { changed, removed };
  }

  #dropTombstones(): void {
    for (const [key, { edition, value }] of this.#entries) {
      if (value !== undefined) continue;
      this.#entries.delete(key);
      this.#floor = Math.max(this.#floor, edition);
    }
  }
}
