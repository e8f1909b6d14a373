/** Limits on what published ports may use, so that none starves the others or the node (MSH12, MSH13). Pure. */

/** Of the process's file descriptors. Together they leave a fifth for raft, gRPC and tasks. */
const DESCRIPTOR_SHARE = { listeners: 0.2, connections: 0.5, flows: 0.1 } as const;
const MAXIMUM = { connections: 30_000, flows: 15_000, waiting: 7500 } as const;

export type Capacity = {
  /** Listening sockets. */
  readonly listeners: number;
  /** TCP connections. Each needs up to two descriptors. */
  readonly connections: number;
  /** TCP connections that are waiting for a task. */
  readonly waiting: number;
  /** UDP clients. */
  readonly flows: number;
};

export function capacityFor(descriptors: number): Capacity {
  const share = (fraction: number): number => Math.floor(descriptors * fraction);
  return {
    listeners: share(DESCRIPTOR_SHARE.listeners),
    connections: Math.min(MAXIMUM.connections, share(DESCRIPTOR_SHARE.connections / 2)),
    waiting: MAXIMUM.waiting,
    flows: Math.min(MAXIMUM.flows, share(DESCRIPTOR_SHARE.flows)),
  };
}

/**
 * A pool with a dynamic threshold: an owner gets another slot while it has fewer than twice as many as are free.
 * One owner can therefore take two thirds of the pool, and the next two thirds of the rest.
 */
export class Shares {
  readonly #counts = new Map<string, number>();
  #free: number;

  constructor(total: number) {
    this.#free = total;
  }

  count(owner: string): number {
    return this.#counts.get(owner) ?? 0;
  }

  hasRoom(owner: string): boolean {
    return this.count(owner) < 2 * this.#free;
  }

  /** Returns a function that frees the slot and may be called twice; undefined if the owner is at its limit. */
  take(owner: string): (() => void) | undefined {
    if (!this.hasRoom(owner)) return undefined;
    this.#add(owner, 1);
    let isHeld = true;
    return () => {
      if (isHeld) this.#add(owner, -1);
      isHeld = false;
    };
  }

  #add(owner: string, slots: number): void {
    const count = this.count(owner) + slots;
    this.#free -= slots;
    if (count === 0) this.#counts.delete(owner);
    else this.#counts.set(owner, count);
  }
}
