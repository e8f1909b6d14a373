/** A network's addresses of one family: its subnets in order, and the waiters for an address. */
import assert from 'node:assert/strict';
import type { Address, AddressFamily } from '../../../shared/model/addresses.ts';
import type { AddressPool } from './address-pool.ts';
import type { Agenda } from './agenda.ts';
import { type Waiter, WaitList, WaitQueue } from './wait-list.ts';

/** An allocated address. */
export type Held = {
  readonly space: AddressSpace;
  readonly pool: AddressPool;
  readonly value: bigint;
};

const FORMER_MAX = 256;

export class AddressSpace {
  readonly family: AddressFamily;
  readonly networkName: string;
  readonly pools: readonly AddressPool[];
  /** Waiters for any address. */
  readonly queue = new WaitQueue();
  /** Waiters for a specific address. */
  readonly #wanted = new Map<bigint, WaitList>();
  /** The addresses of removed services by name, oldest first. */
  readonly #former = new Map<string, Held>();
  readonly #agenda: Agenda;

  constructor(networkName: string, pools: readonly AddressPool[], agenda: Agenda) {
    const family = pools[0]?.family;
    assert.ok(family !== undefined, 'an address space needs a subnet');
    this.family = family;
    this.networkName = networkName;
    this.pools = pools;
    this.#agenda = agenda;
  }

  get total(): number {
    return this.pools.reduce((sum, pool) => sum + pool.total, 0);
  }

  get used(): number {
    return this.pools.reduce((sum, pool) => sum + pool.used, 0);
  }

  get hasFree(): boolean {
    return this.pools.some((pool) => pool.used < pool.total);
  }

  /** The error text for an exhausted space. */
  describeFull(): string {
    return `no free address in network ${this.networkName} (${this.used} of ${this.total} in use)`;
  }

  /** The pool whose subnet the address lies in. */
  poolOf(address: Address): AddressPool | undefined {
    return this.pools.find((pool) => pool.contains(address));
  }

  /** Takes the next free address; there must be one. */
  take(): Held {
    const pool = this.pools.find(({ used, total }) => used < total);
    const value = pool?.take();
    assert.ok(
      pool !== undefined && value !== undefined,
      `${this.networkName} must have a free address`,
    );
    return { space: this, pool, value };
  }

  /** Records the address of a removed service, which its clients may still use (AL47). */
  remember(name: string, held: Held): void {
    this.#former.set(name, held);
    const [oldest] = this.#former.keys();
    if (oldest !== undefined && this.#former.size > FORMER_MAX) this.#former.delete(oldest);
  }

  /** Like `take`, but prefers the address of the last service with this name. */
  takeFor(name: string): Held {
    const former = this.#former.get(name);
    this.#former.delete(name);
    return former?.pool.claim(former.value) === true ? former : this.take();
  }

  release(held: Held): void {
    const { pool, value } = held;
    if (!pool.release(value)) return;
    this.#agenda.roomy.add(this);
    const list = this.#wanted.get(value);
    if (list !== undefined) this.#agenda.singles.push({ isFree: () => !pool.has(value), list });
  }

  /** The waiters for this address. */
  wantedList(value: bigint): WaitList {
    let list = this.#wanted.get(value);
    if (list === undefined) {
      list = new WaitList();
      this.#wanted.set(value, list);
    }
    return list;
  }

  /** Deletes an address's wait list if it is empty. */
  forgetWanted(value: bigint): void {
    if (this.#wanted.get(value)?.first === undefined) this.#wanted.delete(value);
  }

  /** Removes and yields all waiters, when the network is removed. */
  *drain(): Generator<Waiter> {
    yield* this.queue.drain();
    for (const list of this.#wanted.values()) yield* list.drain();
    this.#wanted.clear();
  }
}

/** A stored address; `held` is undefined if it lies in none of the network's subnets. */
export type Holding = { readonly text: string; readonly held: Held | undefined };

/** The address in CIDR form. */
export function holdingOf(held: Held): Holding {
  return { text: held.pool.format(held.value), held };
}
