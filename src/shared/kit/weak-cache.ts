/**
 * What was worked out lately about objects, none of which it keeps alive. It stays small, since the collector goes
 * through weak maps while the thread stands still: an entry for each of 20,000 services doubled its pauses.
 */

export const ENTRIES_MAX = 1024;

export class WeakCache<K extends object, V> {
  #entries = new WeakMap<K, V>();
  #added = 0;

  get(key: K): V | undefined {
    return this.#entries.get(key);
  }

  /** One that is full begins anew. */
  set(key: K, value: V): void {
    if (this.#added === ENTRIES_MAX) {
      this.#entries = new WeakMap();
      this.#added = 0;
    }
    this.#entries.set(key, value);
    this.#added += 1;
  }
}
