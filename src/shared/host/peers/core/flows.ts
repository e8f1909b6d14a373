/** The UDP clients of all ports. At a port's limit, its least recently active client is evicted (MSH14). Pure. */
import { Shares } from './shares.ts';

export type Flow = {
  /** Call for each datagram, in either direction. */
  readonly touch: () => void;
  readonly release: () => void;
};

type Entry = { readonly evict: () => void; readonly free: () => void };

export class Flows {
  readonly #shares: Shares;
  /** By owner, least recently active first. */
  readonly #entries = new Map<string, Set<Entry>>();

  constructor(total: number) {
    this.#shares = new Shares(total);
  }

  /**
   * Returns undefined if the pool is empty and the owner has no flow to evict.
   * @param evict called if this flow is evicted later
   * @param onLimit called with the number of the owner's flows, if it is at its limit
   */
  admit(owner: string, evict: () => void, onLimit: (count: number) => void): Flow | undefined {
    if (!this.#shares.hasRoom(owner)) onLimit(this.#shares.count(owner));
    const free = this.#shares.take(owner) ?? this.#takeOldest(owner);
    if (free === undefined) return undefined;
    const entry: Entry = { evict, free };
    const entries = this.#entries.get(owner) ?? new Set();
    this.#entries.set(owner, entries.add(entry));
    return {
      touch: () => {
        if (entries.delete(entry)) entries.add(entry);
      },
      release: () => {
        if (!entries.delete(entry)) return;
        free();
        if (entries.size === 0) this.#entries.delete(owner);
      },
    };
  }

  /** Evicts the owner's oldest flow and returns its slot. */
  #takeOldest(owner: string): (() => void) | undefined {
    const entries = this.#entries.get(owner);
    const [oldest] = entries ?? [];
    if (oldest === undefined) return undefined;
    entries?.delete(oldest);
    oldest.evict();
    return oldest.free;
  }
}
