/**
 * A slab allocator for small byte strings, outside the JavaScript heap, in pages of 1 MiB.
 *
 * A page has slots of one size, a multiple of 32 bytes; its free slots are linked through their
 * first word. An empty page is recycled. Values too large for a slot are allocated separately.
 * Values are reference-counted, so versions of a row share unchanged parts.
 */
import assert from 'node:assert/strict';

const PAGE_BYTES = 1 << 20;
const UNIT_BYTES = 32;
const PAGE_UNITS = PAGE_BYTES / UNIT_BYTES;
/** Reference count and length, one word each. */
const HEADER_BYTES = 8;
const SLOT_UNITS_MAX = 128;
const VALUE_BYTES_MAX = SLOT_UNITS_MAX * UNIT_BYTES - HEADER_BYTES;
/** Empty pages kept for reuse. */
const SPARE_PAGES_MAX = 4;

class Page {
  readonly buffer = new ArrayBuffer(PAGE_BYTES);
  readonly bytes = new Uint8Array(this.buffer);
  readonly words = new Int32Array(this.buffer);
  number = 0;
  slotUnits = 0;
  /** The head of the free list, plus one; 0 if it is empty. */
  free = 0;
  /** First unit that was never used. */
  fresh = 0;
  live = 0;

  get full(): boolean {
    return this.free === 0 && this.fresh + this.slotUnits > PAGE_UNITS;
  }

  reset(number: number, slotUnits: number): void {
    this.number = number;
    this.slotUnits = slotUnits;
    this.free = 0;
    this.fresh = 0;
    this.live = 0;
  }

  take(): number {
    this.live += 1;
    if (this.free !== 0) {
      const unit = this.free - 1;
      this.free = this.words[unit * (UNIT_BYTES / 4)]!;
      return unit;
    }
    const unit = this.fresh;
    this.fresh += this.slotUnits;
    return unit;
  }

  give(unit: number): void {
    this.live -= 1;
    this.words[unit * (UNIT_BYTES / 4)] = this.free;
    this.free = unit + 1;
  }
}

type Large = { readonly bytes: Uint8Array; holders: number };

/** Identifies a value; 0 is the empty value, which needs no slot. Fits a signed 32-bit word. */
export type SlabHandle = number;

export class Slab {
  readonly #pages: (Page | undefined)[] = [];
  readonly #freeNumbers: number[] = [];
  readonly #spare: Page[] = [];
  /** By slot size: pages with room. */
  readonly #open: Page[][] = Array.from({ length: SLOT_UNITS_MAX + 1 }, () => []);
  readonly #large: (Large | undefined)[] = [];
  readonly #freeLarge: number[] = [];
  #values = 0;
  #pagesInUse = 0;
  #largeBytes = 0;

  /** The number of values. */
  get size(): number {
    return this.#values;
  }

  /** Bytes allocated, including spare pages. */
  get allocatedBytes(): number {
    return (this.#pagesInUse + this.#spare.length) * PAGE_BYTES + this.#largeBytes;
  }

  /** Stores a copy with a reference count of one. */
  add(value: Uint8Array): SlabHandle {
    const { length } = value;
    if (length === 0) return 0;
    this.#values += 1;
    if (length > VALUE_BYTES_MAX) return this.#addLarge(value);
    const slotUnits = Math.ceil((length + HEADER_BYTES) / UNIT_BYTES);
    const open = this.#open[slotUnits]!;
    const page = open.at(-1) ?? this.#openPage(slotUnits);
    const unit = page.take();
    if (page.full) open.pop();
    const word = unit * (UNIT_BYTES / 4);
    page.words[word] = 1;
    page.words[word + 1] = length;
    page.bytes.set(value, unit * UNIT_BYTES + HEADER_BYTES);
    return page.number * PAGE_UNITS + unit + 1;
  }

  /** A view of the value's bytes, which must not be modified or kept. */
  get(handle: SlabHandle): Uint8Array {
    if (handle === 0) return EMPTY;
    if (handle < 0) return this.#largeOf(handle).bytes;
    const page = this.#page(handle);
    const unit = (handle - 1) & (PAGE_UNITS - 1);
    const from = unit * UNIT_BYTES + HEADER_BYTES;
    return new Uint8Array(page.buffer, from, page.words[unit * (UNIT_BYTES / 4) + 1]);
  }

  length(handle: SlabHandle): number {
    if (handle === 0) return 0;
    if (handle < 0) return this.#largeOf(handle).bytes.length;
    const page = this.#page(handle);
    const unit = (handle - 1) & (PAGE_UNITS - 1);
    return page.words[unit * (UNIT_BYTES / 4) + 1]!;
  }

  /** Takes a reference. */
  hold(handle: SlabHandle): void {
    if (handle === 0) return;
    if (handle < 0) {
      this.#largeOf(handle).holders += 1;
      return;
    }
    const page = this.#page(handle);
    const unit = (handle - 1) & (PAGE_UNITS - 1);
    page.words[unit * (UNIT_BYTES / 4)]! += 1;
  }

  /** Releases a reference; the last one frees the value. */
  release(handle: SlabHandle): void {
    if (handle === 0) return;
    if (handle < 0) {
      this.#releaseLarge(handle);
      return;
    }
    const page = this.#page(handle);
    const unit = (handle - 1) & (PAGE_UNITS - 1);
    const holders = (page.words[unit * (UNIT_BYTES / 4)]! -= 1);
    if (holders > 0) return;
    this.#values -= 1;
    const wasFull = page.full;
    page.give(unit);
    if (wasFull) this.#open[page.slotUnits]!.push(page);
    if (page.live === 0) this.#closePage(page);
  }

  #page(handle: SlabHandle): Page {
    const page = this.#pages[(handle - 1) >>> 15];
    if (page === undefined) assert.fail(`no slab page for handle ${handle}`);
    return page;
  }

  #openPage(slotUnits: number): Page {
    const page = this.#spare.pop() ?? new Page();
    const number = this.#freeNumbers.pop() ?? this.#pages.length;
    page.reset(number, slotUnits);
    this.#pages[number] = page;
    this.#pagesInUse += 1;
    this.#open[slotUnits]!.push(page);
    return page;
  }

  /** Recycles an empty page, unless it is the only open page of its size. */
  #closePage(page: Page): void {
    const open = this.#open[page.slotUnits]!;
    if (open.length === 1 && this.#values > 0) return;
    open.splice(open.lastIndexOf(page), 1);
    this.#pages[page.number] = undefined;
    this.#freeNumbers.push(page.number);
    this.#pagesInUse -= 1;
    if (this.#spare.length < SPARE_PAGES_MAX) this.#spare.push(page);
  }

  #addLarge(value: Uint8Array): SlabHandle {
    const index = this.#freeLarge.pop() ?? this.#large.length;
    this.#large[index] = { bytes: new Uint8Array(value), holders: 1 };
    this.#largeBytes += value.length;
    return -1 - index;
  }

  #largeOf(handle: SlabHandle): Large {
    const large = this.#large[-1 - handle];
    if (large === undefined) assert.fail(`no large value for handle ${handle}`);
    return large;
  }

  #releaseLarge(handle: SlabHandle): void {
    const large = this.#largeOf(handle);
    large.holders -= 1;
    if (large.holders > 0) return;
    this.#values -= 1;
    this.#largeBytes -= large.bytes.length;
    this.#large[-1 - handle] = undefined;
    this.#freeLarge.push(-1 - handle);
  }
}

const EMPTY = new Uint8Array(0);
