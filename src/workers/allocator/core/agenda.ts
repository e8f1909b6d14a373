/**
 * A turn's pending work: freed resources, and waiters to retry.
 *
 * A release is only recorded here. The turn serves existing waiters before new requests.
 */
import { type Waiter, WaitList, WaitQueue } from './wait-list.ts';

/** A pool with a queue of waiters. */
export type Roomy = { readonly hasFree: boolean; readonly queue: WaitQueue };

/** A single resource and its waiters. */
export type Single = { readonly isFree: () => boolean; readonly list: WaitList };

export class Agenda {
  /** Waiters to try now. */
  readonly ready = new WaitQueue();
  /** Where an address was freed. */
  readonly roomy = new Set<Roomy>();
  /** Freed addresses and ports that have explicit waiters. */
  readonly singles: Single[] = [];
  /** Networks that could not have a subnet or VXLAN id. */
  readonly networks = new WaitList();
  /** Notes for the manager's log. */
  readonly notices: string[] = [];

  /** Moves the waiter from any list to this turn's. */
  wake(waiter: Waiter): void {
    waiter.leave();
    this.ready.join(waiter);
  }

  wakeAll(waiters: Iterable<Waiter>): void {
    for (const waiter of waiters) this.wake(waiter);
  }
}
