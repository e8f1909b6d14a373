/** A set of slots. Iterates numbers in ascending order, and nodes in insertion order. */
import type { SlotKey } from './ledger.ts';
import { SlotNumbers } from './slot-numbers.ts';

export class SlotSet implements Iterable<SlotKey> {
  readonly #numbers = new SlotNumbers();
  readonly #nodes = new Set<string>();

  has(slot: SlotKey): boolean {
    return typeof slot === 'number' ? this.#numbers.has(slot) : this.#nodes.has(slot);
  }

  /** Returns whether the slot is new. */
  add(slot: SlotKey): boolean {
    if (typeof slot === 'number') return this.#numbers.add(slot);
    return this.#nodes.size < this.#nodes.add(slot).size;
  }

  *[Symbol.iterator](): Generator<SlotKey, void> {
    yield* this.#numbers;
    yield* this.#nodes;
  }
}
