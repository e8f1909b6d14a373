/**
 * Lets a node wait until all nodes on some networks have applied the leader's current state, so that a task
 * has left its virtual IP everywhere before it is stopped.
 */

/** The longest wait for a node that does not confirm. */
export const SYNC_TIMEOUT_MS = 5000;

/** One node's `WatchNetworks` stream. */
export type SyncedStream = {
  readonly nodeId: string;
  readonly hasNetwork: (networkId: string) => boolean;
  /** Makes the stream send a message. */
  readonly wake: () => void;
};

type Waiter = {
  readonly token: number;
  readonly pending: Set<SyncedStream>;
  readonly done: () => void;
};

export class NetworkSync {
  /** The last token that each stream was asked for, and the last that it sent. */
  readonly #streams = new Map<SyncedStream, { wanted: number; sent: number }>();
  readonly #waiters = new Set<Waiter>();
  #token = 0;

  add(stream: SyncedStream): void {
    this.#streams.set(stream, { wanted: 0, sent: 0 });
  }

  remove(stream: SyncedStream): void {
    this.#streams.delete(stream);
    this.#release(stream, Infinity);
  }

  /** The token for the stream's next message; 0 if that needs no confirmation. */
  takeToken(stream: SyncedStream): number {
    const state = this.#streams.get(stream);
    if (state === undefined || state.wanted === state.sent) return 0;
    state.sent = state.wanted;
    return state.sent;
  }

  confirm(nodeId: string, token: number): void {
    for (const [stream, { sent }] of this.#streams) {
      // A higher token is from an earlier leader.
      if (stream.nodeId === nodeId && token <= sent) this.#release(stream, token);
    }
  }

  /** Resolves with the nodes that did not confirm in time. */
  async wait(
    networkIds: readonly string[],
    isResponsive: (nodeId: string) => boolean,
  ): Promise<readonly string[]> {
    this.#token += 1;
    const { promise, resolve } = Promise.withResolvers<void>();
    const waiter: Waiter = { token: this.#token, pending: new Set(), done: resolve };
    for (const [stream, state] of this.#streams) {
      if (!networkIds.some(stream.hasNetwork) || !isResponsive(stream.nodeId)) continue;
      waiter.pending.add(stream);
      state.wanted = waiter.token;
      stream.wake();
    }
    if (waiter.pending.size === 0) return [];
    const timer = setTimeout(resolve, SYNC_TIMEOUT_MS);
    this.#waiters.add(waiter);
    await promise;
    this.#waiters.delete(waiter);
    clearTimeout(timer);
    return [...waiter.pending].map(({ nodeId }) => nodeId);
  }

  #release(stream: SyncedStream, upTo: number): void {
    for (const { token, pending, done } of this.#waiters) {
      if (token <= upTo && pending.delete(stream) && pending.size === 0) done();
    }
  }
}
