/** Starts the leader's components when this manager is elected and stops them when its term ends, one change at a time. */
import { type Component, startAll } from '../../base/kit/components.ts';
import type { Log } from '../../log.ts';
import type { ReplicatedStore } from '../../cluster/store/store.ts';
import { TermStore } from '../../cluster/store/term-store.ts';

export type LeadershipOptions = {
  readonly store: ReplicatedStore;
  /** The store of the components that outlive a term. It is open only while this manager leads. */
  readonly served: TermStore;
  readonly components: (term: TermStore) => readonly Component[];
  readonly nodeId: string;
  readonly log: Log;
  /** Called when the store starts or stops taking writes, and when `isUp` changes. */
  readonly onChange: () => void;
  readonly onFatal: (error: unknown) => void;
};

export class Leadership {
  readonly #options: LeadershipOptions;
  /** The store of the current term, from the election until leadership is lost. */
  #term: TermStore | undefined;
  /** The running components. They can belong to a term that has ended, until they have been stopped. */
  #leading: { readonly term: TermStore; readonly components: AsyncDisposable } | undefined;
  #transition: Promise<void> = Promise.resolve();
  #isStopped = false;
  readonly #first = Promise.withResolvers<void>();

  constructor(options: LeadershipOptions) {
    this.#options = options;
    // Avoid an unhandled rejection; `onFatal` reports the error.
    this.#first.promise.catch(() => undefined);
  }

  /** Resolves when this manager leads for the first time; rejects if it fails or stops before that. */
  get first(): Promise<void> {
    return this.#first.promise;
  }

  /** Whether all of the leader's components run, in a term that has not ended. */
  get isUp(): boolean {
    return this.#leading?.term.signal.aborted === false;
  }

  /** The previous term's components can write nothing from this moment on; stopping them takes longer. */
  change(leads: boolean): void {
    const { store, served, onChange, onFatal } = this.#options;
    const term = leads ? new TermStore(store) : undefined;
    // First, so that its listeners do not see the awaited nodes turn READY when the term ends.
    served.end();
    this.#term?.end();
    this.#term = term;
    onChange();
    this.#transition = this.#transition
      .then(() => (term === undefined ? this.#stepDown() : this.#lead(term)))
      .catch(onFatal);
  }

  fail(error: unknown): void {
    this.#first.reject(error);
  }

  /** Stops the leader's components. No later term starts them. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.fail(new Error('the manager is shutting down'));
    this.#transition = this.#transition
      .then(() => this.#stepDown())
      .catch((error: unknown) => {
        // The raft log may refuse writes, for example. The rest of the manager must still be closed.
        this.#options.log.warn({ error }, 'cannot step down as leader cleanly');
      });
    await this.#transition;
  }

  /** Resolves when the changes of leadership so far have been carried out. */
  settled(): Promise<void> {
    return this.#transition;
  }

  async #lead(term: TermStore): Promise<void> {
    const { served, components, log, nodeId, onChange } = this.#options;
    if (term.signal.aborted || this.#isStopped) return;
    served.begin();
    try {
      this.#leading = { term, components: await startAll(components(term), term.signal, log) };
    } catch (error) {
      if (!term.signal.aborted) throw error;
      log.info({ error }, 'leadership was lost while this manager was becoming the leader');
      return;
    }
    log.info({ node: nodeId }, 'this manager is now the leader');
    this.#first.resolve();
    onChange();
  }

  async #stepDown(): Promise<void> {
    const leading = this.#leading;
    this.#leading = undefined;
    this.#options.onChange();
    await leading?.components[Symbol.asyncDispose]();
  }
}
