/**
 * An index of rows by ID and ID prefix. The IDs are stored with the rows; this holds only row
 * numbers and hashes, in one open-addressed table of typed arrays per shard. A Map would keep a
 * reference and two words per task on the heap, which every full garbage collection must scan.
 */
import assert from 'node:assert/strict';
import { isMixed, PrefixShards } from '../prefix-shards.ts';
import { hashOf } from './id-hash.ts';
import type { RowPages } from './row-pages.ts';

const PLACES_MIN = 8;

/** Row numbers by ID hash. 0 is an empty bucket; the load factor is at most 3/4. */
class Table {
  places = new Int32Array(PLACES_MIN);
  /** The hash in each bucket, so that moving or skipping a row does not read its ID. */
  hashes = new Int32Array(PLACES_MIN);
  size = 0;

  grow(): void {
    const { places, hashes } = this;
    this.places = new Int32Array(places.length * 2);
    this.hashes = new Int32Array(places.length * 2);
    const mask = this.places.length - 1;
    for (let from = 0; from < places.length; from += 1) {
      if (places[from] === 0) continue;
      let at = hashes[from]! & mask;
      while (this.places[at] !== 0) at = (at + 1) & mask;
      this.places[at] = places[from]!;
      this.hashes[at] = hashes[from]!;
    }
  }

  /** Empties a bucket, and shifts back the later entries that the gap would hide. */
  free(place: number): void {
    const { places, hashes } = this;
    const mask = places.length - 1;
    let gap = place;
    for (let at = (gap + 1) & mask; places[at] !== 0; at = (at + 1) & mask) {
      const wanted = hashes[at]! & mask;
      if (((at - wanted) & mask) < ((at - gap) & mask)) continue;
      places[gap] = places[at]!;
      hashes[gap] = hashes[at]!;
      gap = at;
    }
    places[gap] = 0;
  }
}

export class RowIds {
  readonly #rows: RowPages;
  readonly #shards = new PrefixShards(() => new Table());
  /** The last lookup, because a read of an ID is often followed by a write. */
  #lastId: string | undefined;
  #lastRow = 0;

  constructor(rows: RowPages) {
    this.#rows = rows;
  }

  /** The row of an id; 0 for none. */
  get(id: string): number {
    if (id === this.#lastId) return this.#lastRow;
    const table = this.#shards.find(id);
    const row = table === undefined ? 0 : table.places[this.#placeOf(table, id)]!;
    this.#lastId = id;
    this.#lastRow = row;
    return row;
  }

  /** Adds a row; its ID must be unique. */
  add(row: number): void {
    this.#lastId = undefined;
    const id = this.#rows.id(row);
    const table = this.#shards.make(id);
    if ((table.size + 1) * 4 > table.places.length * 3) table.grow();
    const hash = hashOf(id);
    const at = this.#placeOf(table, id, hash);
    if (table.places[at] !== 0) assert.fail(`duplicate row for ${id}`);
    table.places[at] = row;
    table.hashes[at] = hash;
    table.size += 1;
  }

  /** Removes a row, which must still have its ID. */
  remove(row: number): void {
    this.#lastId = undefined;
    const id = this.#rows.id(row);
    const table = this.#shards.find(id);
    const at = table === undefined ? 0 : this.#placeOf(table, id);
    if (table === undefined || table.places[at] !== row)
      assert.fail(`row ${row} of ${id} does not exist`);
    table.size -= 1;
    if (table.size === 0) this.#shards.drop(id);
    else table.free(at);
  }

  /** The distinct two-character prefixes of the IDs; a shorter ID is its own prefix. */
  beginnings(): readonly string[] {
    const found = new Set<string>();
    for (const { places } of this.#shards.all()) {
      for (const row of places) {
        if (row === 0) continue;
        const id = this.#rows.id(row);
        found.add(id.slice(0, 2));
        if (!isMixed(id)) break;
      }
    }
    return [...found];
  }

  /** Rows of every id that begins with `prefix`. */
  *withPrefix(prefix: string): Generator<number> {
    for (const { places } of this.#shards.beginning(prefix)) {
      for (const row of places) {
        if (row !== 0 && this.#rows.id(row).startsWith(prefix)) yield row;
      }
    }
  }

  /** The ID's bucket, or the empty bucket where it would go. */
  #placeOf({ places, hashes }: Table, id: string, hash = hashOf(id)): number {
    const mask = places.length - 1;
    let at = hash & mask;
    for (;;) {
      const row = places[at]!;
      if (row === 0 || (hashes[at] === hash && this.#rows.hasId(row, id))) return at;
      at = (at + 1) & mask;
    }
  }
}
