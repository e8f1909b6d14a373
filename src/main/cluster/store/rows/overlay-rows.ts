/**
 * The proposed rows and their index lists. Rows are indexed lazily, when a list is read, because
 * most are committed before that.
 */
import assert from 'node:assert/strict';
import type { RowLists } from './row-lists.ts';
import { PLACE, WORD, type RowPages } from './row-pages.ts';
import { RowSet } from './row-set.ts';
import type { SlotIndex } from './slot-index.ts';

/** The waiting list is compacted when it is this much longer than twice its live rows. */
const WAITING_MIN = 64;

/** The word with a row's index in the waiting list; it reuses a link word while unindexed. */
const WAITS_AT = WORD.serviceLinks;

export class OverlayRows {
  readonly #rows: RowPages;
  readonly #set: RowSet;
  /** Rows that are not indexed yet, with 0 for removed ones. */
  #waiting: number[] = [];
  #waitingSize = 0;

  constructor(rows: RowPages) {
    this.#rows = rows;
    this.#set = new RowSet(rows, PLACE.head);
  }

  get size(): number {
    return this.#set.size + this.#waitingSize;
  }

  get service(): RowLists {
    return this.#listed().service;
  }

  get node(): RowLists {
    return this.#listed().node;
  }

  get state(): RowLists {
    return this.#listed().state;
  }

  get desired(): RowLists {
    return this.#listed().desired;
  }

  get shared(): RowLists {
    return this.#listed().shared;
  }

  get slots(): SlotIndex {
    return this.#listed().slots;
  }

  /** All rows, in order of number. */
  all(): Iterable<number> {
    this.#listed();
    return this.#rows.inPlace(PLACE.head);
  }

  add(row: number): void {
    const rows = this.#rows;
    if (rows.get(row, WORD.place) !== PLACE.loose) assert.fail(`row ${row} is in a set`);
    if (this.#waiting.length > WAITING_MIN + 2 * this.#waitingSize) this.#closeGaps();
    rows.set(row, WORD.place, PLACE.waiting);
    rows.set(row, WAITS_AT, this.#waiting.length);
    this.#waiting.push(row);
    this.#waitingSize += 1;
  }

  remove(row: number): void {
    const rows = this.#rows;
    if (rows.get(row, WORD.place) !== PLACE.waiting) {
      this.#set.remove(row);
      return;
    }
    rows.set(row, WORD.place, PLACE.loose);
    this.#waiting[rows.get(row, WAITS_AT)] = 0;
    this.#waitingSize -= 1;
  }

  #closeGaps(): void {
    this.#waiting = this.#waiting.filter((row) => row !== 0);
    for (const [at, row] of this.#waiting.entries()) this.#rows.set(row, WAITS_AT, at);
  }

  /** Indexes the waiting rows and returns the set. */
  #listed(): RowSet {
    if (this.#waitingSize === 0) return this.#set;
    for (const row of this.#waiting) {
      if (row === 0) continue;
      this.#rows.set(row, WORD.place, PLACE.loose);
      this.#set.add(row);
    }
    this.#waiting = [];
    this.#waitingSize = 0;
    return this.#set;
  }
}
