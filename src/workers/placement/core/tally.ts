/**
 * A sparse count of active tasks per service and node, with one *entry* per pair. A service's
 * entries form a linked list, so its nodes can be listed, and each counted task remembers its
 * entry. A lookup searches that list if it is short. Otherwise the first lookup adds the service's
 * entries to a hash table.
 */
import { grownInt32, grownUint8, valueAt } from '../../../shared/kit/columns.ts';

const NONE = -1;

/**
 * An entry has the node number at offset 0, then the fields below. It is four words, so it never
 * spans two cache lines.
 */
const ENTRY = 4;
const COUNT = 1;
/**
 * The offset of the link to the service's next entry or, in a freed entry, to the next free one.
 */
const NEXT = 2;
const PREVIOUS = 3;

/**
 * `#owners` has two words per entry: its service, and the next entry in its hash bucket. They are
 * stored apart because iteration does not read them.
 */
const OWNER = 2;
const NEXT_IN_BUCKET = 1;

/** A service with at most this many entries is searched linearly, without the hash table. */
const WALKED_MAX = 8;

export class Tally {
  #entries = new Int32Array(64 * ENTRY);
  #owners = new Int32Array(64 * OWNER);
  /** For each service, the index of its first entry plus one, so that 0 means none. */
  #first = new Int32Array(64);
  /** The number of entries of each service. */
  #length = new Int32Array(64);
  #isHashed = new Uint8Array(64);
  /** The first entry of each hash bucket, plus one. The length is a power of two. */
  #buckets = new Int32Array(256);
  #hashed = 0;
  #used = 0;
  #live = 0;
  #free = NONE;

  /** Grows the arrays to hold all service numbers up to this one. */
  reserveServices(service: number): void {
    this.#first = grownInt32(this.#first, service);
    this.#length = grownInt32(this.#length, service);
    this.#isHashed = grownUint8(this.#isHashed, service);
  }

  /** Grows the arrays to hold `count` more (service, node) pairs. */
  reservePairs(count: number): void {
    // Freed entries are reused first.
    this.#entries = grownInt32(this.#entries, (this.#live + count) * ENTRY - 1);
    this.#owners = grownInt32(this.#owners, (this.#live + count) * OWNER - 1);
  }

  /** The number of (service, node) pairs that have a task. */
  get pairs(): number {
    return this.#live;
  }

  get(service: number, node: number): number {
    const entry = this.#find(service, node);
    return entry === NONE ? 0 : this.countAt(entry);
  }

  /** Counts one more task of the service on the node. @returns the index of that pair's entry */
  count(service: number, node: number): number {
    const entry = this.#find(service, node);
    if (entry === NONE) return this.insert(service, node);
    this.add(entry, 1);
    return entry;
  }

  /** Counts the first task of a service on a node. @returns the new entry */
  insert(service: number, node: number): number {
    this.reserveServices(service);
    const entry = this.#newEntry();
    const entries = this.#entries;
    const at = entry * ENTRY;
    const first = valueAt(this.#first, service) - 1;
    this.#owners[entry * OWNER] = service;
    entries[at] = node;
    entries[at + COUNT] = 1;
    entries[at + NEXT] = first;
    entries[at + PREVIOUS] = NONE;
    if (first !== NONE) entries[first * ENTRY + PREVIOUS] = entry;
    this.#first[service] = entry + 1;
    this.#length[service] = valueAt(this.#length, service) + 1;
    this.#live++;
    if (this.#isHashed[service] === 1) this.#hash(entry);
    return entry;
  }

  /** Changes an entry's count, and removes the entry at 0. */
  add(entry: number, change: number): void {
    const at = entry * ENTRY + COUNT;
    const count = valueAt(this.#entries, at) + change;
    this.#entries[at] = count;
    if (count === 0) this.#remove(entry);
  }

  /** A service's first entry, or -1. */
  first(service: number): number {
    return (this.#first[service] ?? 0) - 1;
  }

  /** The entry after this one, or -1. */
  next(entry: number): number {
    return valueAt(this.#entries, entry * ENTRY + NEXT);
  }

  /** The number of nodes that have a task of the service. */
  nodes(service: number): number {
    return this.#length[service] ?? 0;
  }

  /**
   * Writes the service's nodes to `nodes`, newest first, and each one's task count and entry index
   * to `counted[2 * node]` and `counted[2 * node + 1]`. Both arrays must be large enough.
   */
  list(service: number, nodes: Int32Array, counted: Int32Array): void {
    const entries = this.#entries;
    let entry = this.first(service);
    for (let i = 0; entry !== NONE; i++) {
      const at = entry * ENTRY;
      const node = entries[at]!;
      nodes[i] = node;
      counted[2 * node] = entries[at + COUNT]!;
      counted[2 * node + 1] = entry;
      entry = entries[at + NEXT]!;
    }
  }

  nodeAt(entry: number): number {
    return valueAt(this.#entries, entry * ENTRY);
  }

  countAt(entry: number): number {
    return valueAt(this.#entries, entry * ENTRY + COUNT);
  }

  #find(service: number, node: number): number {
    const length = this.#length[service] ?? 0;
    if (length === 0) return NONE;
    if (this.#isHashed[service] !== 1) {
      if (length <= WALKED_MAX) return this.#walk(service, node);
      this.#hashService(service);
    }
    const owners = this.#owners;
    let entry = valueAt(this.#buckets, this.#bucket(service, node)) - 1;
    while (entry !== NONE) {
      const at = entry * OWNER;
      if (owners[at] === service && this.nodeAt(entry) === node) return entry;
      entry = valueAt(owners, at + NEXT_IN_BUCKET);
    }
    return NONE;
  }

  #walk(service: number, node: number): number {
    let entry = this.first(service);
    while (entry !== NONE && this.nodeAt(entry) !== node) entry = this.next(entry);
    return entry;
  }

  #newEntry(): number {
    if (this.#free !== NONE) {
      const entry = this.#free;
      this.#free = this.next(entry);
      return entry;
    }
    this.reservePairs(1);
    return this.#used++;
  }

  #remove(entry: number): void {
    const entries = this.#entries;
    const at = entry * ENTRY;
    const service = valueAt(this.#owners, entry * OWNER);
    if (this.#isHashed[service] === 1) this.#unhash(entry);
    const next = valueAt(entries, at + NEXT);
    const previous = valueAt(entries, at + PREVIOUS);
    if (next !== NONE) entries[next * ENTRY + PREVIOUS] = previous;
    if (previous === NONE) this.#first[service] = next + 1;
    else entries[previous * ENTRY + NEXT] = next;
    const length = valueAt(this.#length, service) - 1;
    this.#length[service] = length;
    if (length === 0) this.#isHashed[service] = 0;
    this.#live--;
    entries[at + NEXT] = this.#free;
    this.#free = entry;
  }

  #hashService(service: number): void {
    this.#isHashed[service] = 1;
    for (let entry = this.first(service); entry !== NONE; entry = this.next(entry)) {
      this.#hash(entry);
    }
  }

  #hash(entry: number): void {
    if (this.#hashed * 2 >= this.#buckets.length) this.#rehash();
    this.#hashed++;
    this.#link(entry);
  }

  #bucket(service: number, node: number): number {
    const mixed = Math.imul(service, 0x9e3779b1) ^ Math.imul(node, 0x85ebca6b);
    return (mixed ^ (mixed >>> 15)) & (this.#buckets.length - 1);
  }

  #link(entry: number): void {
    const bucket = this.#bucketOf(entry);
    this.#owners[entry * OWNER + NEXT_IN_BUCKET] = valueAt(this.#buckets, bucket) - 1;
    this.#buckets[bucket] = entry + 1;
  }

  #unhash(entry: number): void {
    this.#hashed--;
    const owners = this.#owners;
    const bucket = this.#bucketOf(entry);
    const after = valueAt(owners, entry * OWNER + NEXT_IN_BUCKET);
    let at = valueAt(this.#buckets, bucket) - 1;
    if (at === entry) {
      this.#buckets[bucket] = after + 1;
      return;
    }
    while (owners[at * OWNER + NEXT_IN_BUCKET] !== entry) {
      at = valueAt(owners, at * OWNER + NEXT_IN_BUCKET);
    }
    owners[at * OWNER + NEXT_IN_BUCKET] = after;
  }

  #bucketOf(entry: number): number {
    return this.#bucket(valueAt(this.#owners, entry * OWNER), this.nodeAt(entry));
  }

  #rehash(): void {
    const before = this.#buckets;
    const owners = this.#owners;
    this.#buckets = new Int32Array(before.length * 2);
    for (const first of before) {
      for (let entry = first - 1; entry !== NONE;) {
        const next = valueAt(owners, entry * OWNER + NEXT_IN_BUCKET);
        this.#link(entry);
        entry = next;
      }
    }
  }
}
