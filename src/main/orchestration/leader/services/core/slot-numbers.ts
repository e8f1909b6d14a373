/** A bitset of slot numbers; a service may have a million. */

const PAGE_BITS = 15;
const PAGE_WORDS = 1 << (PAGE_BITS - 5);
const PAGE_SIZE = 1 << PAGE_BITS;

export class SlotNumbers implements Iterable<number> {
  readonly #pages = new Map<number, Uint32Array>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(slot: number): boolean {
    const page = this.#pages.get(Math.floor(slot / PAGE_SIZE));
    const at = slot % PAGE_SIZE;
    return page !== undefined && ((page[at >>> 5]! >>> (at & 31)) & 1) === 1;
  }

  /** Returns whether the number is new. */
  add(slot: number): boolean {
    if (this.has(slot)) return false;
    const number = Math.floor(slot / PAGE_SIZE);
    const page = this.#pages.get(number) ?? new Uint32Array(PAGE_WORDS);
    this.#pages.set(number, page);
    const at = slot % PAGE_SIZE;
    page[at >>> 5]! |= 1 << (at & 31);
    this.#size += 1;
    return true;
  }

  /** Iterates in ascending order. */
  *[Symbol.iterator](): Generator<number, void> {
    for (const number of [...this.#pages.keys()].toSorted((a, b) => a - b)) {
      const page = this.#pages.get(number) ?? [];
      for (const [at, word] of page.entries()) {
        for (let left = word; left !== 0; left &= left - 1) {
          // Yield the position of the lowest bit that is set.
          yield number * PAGE_SIZE + at * 32 + 31 - Math.clz32(left & -left);
        }
      }
    }
  }

  /** The lowest `count` unused numbers from `first` up. The set must not change meanwhile. */
  *free(count: number, first = 1): Generator<number, void> {
    let left = count;
    for (let slot = first; left > 0; slot += 1) {
      if (this.has(slot)) continue;
      left -= 1;
      yield slot;
    }
  }
}
