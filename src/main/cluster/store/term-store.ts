/**
 * The store as the leader's components see it, limited to one term. From the moment the term ends,
 * writes fail and listeners receive no commits. A thread's late response therefore cannot take
 * effect in a later term, even if this manager leads again.
 */
import { refusal } from './refusals.ts';
import type { Interest } from './interest.ts';
import type { AwaitedNodes, Commit, Store, Transaction } from './transaction.ts';
import type { View } from './view.ts';

const NONE_AWAITED: AwaitedNodes = {
  has: () => false,
  returned: () => undefined,
  [Symbol.dispose]: () => undefined,
};

export class TermStore implements Store {
  readonly #store: Store;
  readonly #unwatch = new Set<() => void>();
  #awaited: AwaitedNodes | undefined;
  #term = new AbortController();

  /** The first term starts immediately. */
  constructor(store: Store) {
    this.#store = store;
  }

  /** Aborted when the term is over. */
  get signal(): AbortSignal {
    return this.#term.signal;
  }

  get appliedIndex(): number {
    return this.#store.appliedIndex;
  }

  /** Starts the next term, for a component that outlives terms. */
  begin(): void {
    if (this.signal.aborted) this.#term = new AbortController();
  }

  end(): void {
    this.#term.abort(refusal('LEADERSHIP_LOST'));
    for (const unwatch of this.#unwatch) unwatch();
    this.#unwatch.clear();
    this.#awaited?.[Symbol.dispose]();
  }

  view<T>(fn: (view: View) => T): T {
    return this.#store.view(fn);
  }

  head<T>(fn: (view: View) => T): T {
    return this.#store.head(fn);
  }

  update<T>(fn: (tx: Transaction) => T): Promise<T> {
    if (this.signal.aborted) return Promise.reject(this.signal.reason);
    return this.#store.update(fn);
  }

  settled(): Promise<void> {
    return this.signal.aborted ? Promise.reject(this.signal.reason) : this.#store.settled();
  }

  /** Like the store's `batch`, but skips the remaining items and rejects when the term ends. */
  async batch<I>(
    items: Iterable<I>,
    each: (tx: Transaction, item: I) => void,
    failed?: (item: I, error: unknown) => void,
  ): Promise<void> {
    const { signal } = this;
    let isCut = false;
    const inTerm = function* inTerm(): Generator<I, void> {
      for (const item of items) {
        isCut = signal.aborted;
        if (isCut) return;
        yield item;
      }
    };
    await this.#store.batch(inTerm(), each, failed);
    if (isCut) throw signal.reason;
  }

  /** The nodes are awaited until the term ends. */
  awaitNodes(): AwaitedNodes {
    if (this.signal.aborted) return NONE_AWAITED;
    return (this.#awaited = this.#store.awaitNodes());
  }

  watch(listener: (commit: Commit) => void, interest?: Interest): () => void {
    if (this.signal.aborted) return () => undefined;
    const unwatch = this.#store.watch(listener, interest);
    const forget = (): void => {
      this.#unwatch.delete(forget);
      unwatch();
    };
    this.#unwatch.add(forget);
    return forget;
  }
}
