/** A set of rows with its index lists. One set is the committed state, another the overlay. */
import assert from 'node:assert/strict';
import type { Pending } from './pending-rows.ts';
import { RowLists } from './row-lists.ts';
import { FLOAT, PLACE, WORD, type RowPages } from './row-pages.ts';
import { SlotIndex } from './slot-index.ts';

/** The lists that are keyed by one word of a row's content. */
export type ListName = 'service' | 'node' | 'state' | 'desired' | 'shared';

/** States are multiples of 32 below 1024. Other values, which Skein never writes, share a list. */
export const OTHER_STATES = 32;
export function stateKey(state: number): number {
  return state >= 0 && state < 1024 && state % 32 === 0 ? state >>> 5 : OTHER_STATES;
}

export class RowSet {
  readonly #rows: RowPages;
  readonly service: RowLists;
  readonly node: RowLists;
  readonly state: RowLists;
  readonly desired: RowLists;
  readonly shared: RowLists;
  readonly slots: SlotIndex;
  readonly #place: number;
  #size = 0;
  #shadowed = 0;

  /** `place` is the `WORD.place` of this set's rows. */
  constructor(rows: RowPages, place: number) {
    this.#rows = rows;
    this.#place = place;
    this.service = new RowLists(rows, WORD.serviceLinks);
    this.node = new RowLists(rows, WORD.nodeLinks);
    this.state = new RowLists(rows, WORD.stateLinks);
    this.desired = new RowLists(rows, WORD.desiredLinks);
    this.shared = new RowLists(rows, WORD.sharedLinks);
    this.slots = new SlotIndex(rows);
  }

  get size(): number {
    return this.#size;
  }

  /** How many rows are changed or removed in the head. */
  get shadowedSize(): number {
    return this.#shadowed;
  }

  add(row: number): void {
    const rows = this.#rows;
    if (rows.get(row, WORD.place) !== PLACE.loose) assert.fail(`row ${row} is in a set`);
    rows.set(row, WORD.place, this.#place);
    this.service.add(rows.get(row, WORD.service), row);
    this.node.add(rows.get(row, WORD.node), row);
    this.state.add(stateKey(rows.get(row, WORD.state)), row);
    this.desired.add(stateKey(rows.get(row, WORD.desired)), row);
    this.shared.add(rows.get(row, WORD.shared), row);
    this.slots.add(row);
    this.#size += 1;
  }

  remove(row: number): void {
    const rows = this.#rows;
    if (rows.get(row, WORD.place) !== this.#place) assert.fail(`row ${row} is not in the set`);
    rows.set(row, WORD.place, PLACE.loose);
    this.service.remove(rows.get(row, WORD.service), row);
    this.node.remove(rows.get(row, WORD.node), row);
    this.state.remove(stateKey(rows.get(row, WORD.state)), row);
    this.desired.remove(stateKey(rows.get(row, WORD.desired)), row);
    this.shared.remove(rows.get(row, WORD.shared), row);
    this.slots.remove(row);
    this.#size -= 1;
  }

  /**
   * Swaps the contents of a row in the set and a loose row. Only lists whose key changes are
   * touched, so a state change updates one list, not six.
   */
  exchange(row: number, loose: number): void {
    const rows = this.#rows;
    if (rows.get(row, WORD.place) !== this.#place) assert.fail(`row ${row} is not in the set`);
    const pending = rows.get(row, WORD.pending);
    this.setPending(row, 0);
    const was = rows.page(row).words;
    const now = rows.page(loose).words;
    const i = rows.words(row);
    const j = rows.words(loose);
    this.service.move(row, was[i + WORD.service]!, now[j + WORD.service]!);
    this.node.move(row, was[i + WORD.node]!, now[j + WORD.node]!);
    this.state.move(row, stateKey(was[i + WORD.state]!), stateKey(now[j + WORD.state]!));
    this.desired.move(row, stateKey(was[i + WORD.desired]!), stateKey(now[j + WORD.desired]!));
    this.shared.move(row, was[i + WORD.shared]!, now[j + WORD.shared]!);
    const changesSlot =
      was[i + WORD.service] !== now[j + WORD.service] ||
      rows.getFloat(row, FLOAT.slot) !== rows.getFloat(loose, FLOAT.slot);
    if (changesSlot) this.slots.remove(row);
    rows.swapContents(row, loose);
    if (changesSlot) this.slots.add(row);
    this.setPending(row, pending);
  }

  /** Records the latest pending write of a row's task, which shadows the row in the head. */
  setPending(row: number, pending: Pending): void {
    const { words } = this.#rows.page(row);
    const at = this.#rows.words(row);
    const before = words[at + WORD.pending];
    words[at + WORD.pending] = pending;
    if ((before === 0) === (pending === 0)) return;
    const by = pending === 0 ? -1 : 1;
    this.#shadowed += by;
    this.service.shadow(words[at + WORD.service]!, by);
    this.node.shadow(words[at + WORD.node]!, by);
    this.desired.shadow(stateKey(words[at + WORD.desired]!), by);
  }
}
