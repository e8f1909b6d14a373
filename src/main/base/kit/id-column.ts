/**
 * Ids by small numbers, for millions of them.
 *
 * V8 enters every string that was once the key of a map into one table, which a full collection walks while
 * the thread stands still: for 60 ms with a million ids. So only those that were used last are strings here,
 * and all others bytes, which the collector never looks at.
 */
import { codeUnit } from '../../../shared/kit/code-unit.ts';
import { grownInt32 } from '../../../shared/kit/columns.ts';

/** Ids that are kept as strings, unless said otherwise: all of most clusters. */
const CACHE_SIZE = 1 << 17;

/** A length, and room for the 25 characters of an id of the cluster's making. */
const CELL_BYTES = 26;
/** In place of a length: the id does not fit a cell. */
const ODD = 0xff;
const PAGE_BITS = 12;
const PAGE_CELLS = 1 << PAGE_BITS;
const EMPTY = -1;

type Page = { readonly bytes: Buffer; used: number };

const cellOf = (number: number): number => (number & (PAGE_CELLS - 1)) * CELL_BYTES;

export class IdColumn {
  /** Direct-mapped cache, indexed by the low bits of the number. */
  readonly #cacheMask: number;
  readonly #cachedIds: string[] = [];
  #cachedNumbers = new Int32Array(0);
  readonly #pages: (Page | undefined)[] = [];
  readonly #odd = new Map<number, string>();

  /** @param cacheSize a power of two */
  constructor(cacheSize = CACHE_SIZE) {
    this.#cacheMask = cacheSize - 1;
  }

  /** Bytes taken outside the collector's heap. */
  get allocatedBytes(): number {
    return this.#pages.reduce((sum, page) => sum + (page?.bytes.length ?? 0), 0);
  }

  /** '' for a number that has none. */
  get(number: number): string {
    const cacheSlot = number & this.#cacheMask;
    if (this.#cachedNumbers[cacheSlot] === number) return this.#cachedIds[cacheSlot]!;
    const id = this.#read(number);
    if (id !== '') this.#cache(number, id);
    return id;
  }

  /** Whether `get` would give this id. If so it is cached from now on, and no string has to be made for it. */
  is(number: number, id: string): boolean {
    const cacheSlot = number & this.#cacheMask;
    if (this.#cachedNumbers[cacheSlot] === number) return this.#cachedIds[cacheSlot] === id;
    const bytes = this.#pages[number >>> PAGE_BITS]?.bytes;
    if (bytes === undefined) return id === '';
    const at = cellOf(number);
    if (bytes[at] === ODD) return this.#odd.get(number) === id;
    const { length } = id;
    if (bytes[at] !== length) return false;
    for (let i = 0; i < length; i += 1) if (bytes[at + 1 + i] !== codeUnit(id, i)) return false;
    if (length > 0) this.#cache(number, id);
    return true;
  }

  set(number: number, id: string): void {
    this.delete(number);
    if (id !== '') this.#cache(number, id);
  }

  delete(number: number): void {
    const cacheSlot = number & this.#cacheMask;
    if (this.#cachedNumbers[cacheSlot] === number) {
      this.#cachedNumbers[cacheSlot] = EMPTY;
      this.#cachedIds[cacheSlot] = '';
    }
    const page = this.#pages[number >>> PAGE_BITS];
    const at = cellOf(number);
    if (page === undefined || page.bytes[at] === 0) return;
    if (page.bytes[at] === ODD) this.#odd.delete(number);
    page.bytes[at] = 0;
    page.used -= 1;
    if (page.used === 0) this.#pages[number >>> PAGE_BITS] = undefined;
  }

  /** An id is written to a page only when it is evicted from the cache: most are deleted before. */
  #cache(number: number, id: string): void {
    const cacheSlot = number & this.#cacheMask;
    if (cacheSlot >= this.#cachedIds.length) this.#growCache(cacheSlot);
    const former = this.#cachedNumbers[cacheSlot]!;
    if (former !== EMPTY) this.#write(former, this.#cachedIds[cacheSlot]!);
    this.#cachedNumbers[cacheSlot] = number;
    this.#cachedIds[cacheSlot] = id;
  }

  #growCache(last: number): void {
    while (this.#cachedIds.length <= last) this.#cachedIds.push('');
    this.#cachedNumbers = grownInt32(this.#cachedNumbers, last, EMPTY);
  }

  #write(number: number, id: string): void {
    const page = (this.#pages[number >>> PAGE_BITS] ??= {
      bytes: Buffer.alloc(PAGE_CELLS * CELL_BYTES),
      used: 0,
    });
    const { bytes } = page;
    const at = cellOf(number);
    if (bytes[at] !== 0) return;
    page.used += 1;
    const { length } = id;
    let fits = length < CELL_BYTES;
    for (let i = 0; fits && i < length; i += 1) {
      const unit = codeUnit(id, i);
      bytes[at + 1 + i] = unit;
      fits = unit <= 0xff;
    }
    bytes[at] = fits ? length : ODD;
    if (!fits) this.#odd.set(number, id);
  }

  #read(number: number): string {
    const bytes = this.#pages[number >>> PAGE_BITS]?.bytes;
    if (bytes === undefined) return '';
    const at = cellOf(number);
    const length = bytes[at]!;
    if (length === ODD) return this.#odd.get(number)!;
    return bytes.toString('latin1', at + 1, at + 1 + length);
  }
}
