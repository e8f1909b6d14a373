/**
 * Wait lists for objects that cannot be allocated yet.
 *
 * A waiter is in one intrusive list at a time and leaves it in constant time, so thousands of
 * waiting tasks can be removed or woken without a scan.
 */
import assert from 'node:assert/strict';

/** The serving order: dependencies and already running objects come first. */
export const RANK = { network: 0, node: 1, service: 2, task: 3 } as const;
export type Rank = (typeof RANK)[keyof typeof RANK];

/** Something that may have to wait. */
export class Waiter {
  readonly rank: Rank;
  /** Why it waits; empty if it does not. */
  text = '';
  /** The last text sent to the main thread. */
  reportedText = '';
  #list: WaitList | undefined;
  #previous: Waiter | undefined;
  #next: Waiter | undefined;

  constructor(rank: Rank) {
    this.rank = rank;
  }

  /** The next waiter in its list. */
  get next(): Waiter | undefined {
    return this.#next;
  }

  /** Appends it to the list. */
  join(list: WaitList): void {
    assert.ok(this.#list === undefined, 'a waiter can be in only one list');
    this.#list = list;
    this.#previous = list.last;
    if (list.last === undefined) list.first = this;
    else list.last.#next = this;
    list.last = this;
  }

  /** Removes it from its list, if any. */
  leave(): void {
    const list = this.#list;
    if (list === undefined) return;
    if (this.#previous === undefined) list.first = this.#next;
    else this.#previous.#next = this.#next;
    if (this.#next === undefined) list.last = this.#previous;
    else this.#next.#previous = this.#previous;
    this.#list = undefined;
    this.#previous = undefined;
    this.#next = undefined;
  }
}

/** First in, first out. */
export class WaitList {
  first: Waiter | undefined;
  last: Waiter | undefined;

  /** Removes and yields all waiters in order. */
  *drain(): Generator<Waiter> {
    for (let waiter = this.first; waiter !== undefined; waiter = this.first) {
      waiter.leave();
      yield waiter;
    }
  }
}

/** A list for each rank; the lower rank is served first. */
export class WaitQueue {
  readonly #lists = [new WaitList(), new WaitList(), new WaitList(), new WaitList()] as const;

  join(waiter: Waiter): void {
    waiter.join(this.#lists[waiter.rank]);
  }

  first(): Waiter | undefined {
    const [a, b, c, d] = this.#lists;
    return a.first ?? b.first ?? c.first ?? d.first;
  }

  /** The waiters of a rank, in order. The list must not change during iteration. */
  *waiters(rank: Rank): Generator<Waiter> {
    for (let waiter = this.#lists[rank].first; waiter !== undefined; waiter = waiter.next) {
      yield waiter;
    }
  }

  /** Removes and yields all waiters in serving order. */
  *drain(): Generator<Waiter> {
    for (const list of this.#lists) yield* list.drain();
  }
}
