/** A part of a view that is read beside the rest, so that its delay or failure does not hold up the page. */
import { whyOf } from '../../../shared/kit/why.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';
import type { ViewContext } from './shared-view.ts';

export class SideData<T> {
  /** Undefined before the first answer and after a failure. */
  value: T | undefined;
  /** The last answer, which a failure does not clear. */
  last: T | undefined;
  /** Why there is no value. */
  notes: readonly string[] = [];
  readonly #context: ViewContext;
  readonly #title: string;
  readonly #intervalMs: number;
  #startedMs = -Infinity;
  #first: Promise<void> | undefined;

  /** @param intervalMs the least time between two loads */
  constructor(context: ViewContext, title: string, intervalMs: number) {
    this.#context = context;
    this.#title = title;
    this.#intervalMs = intervalMs;
  }

  /** Starts `load` unless one is running or recent. Resolves at its first value or its failure. */
  refresh(load: (signal: AbortSignal) => Promise<T> | AsyncIterable<T>): Promise<void> {
    if (this.#first !== undefined || performance.now() - this.#startedMs < this.#intervalMs) {
      return this.#first ?? Promise.resolve();
    }
    this.#startedMs = performance.now();
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#first = promise;
    void this.#follow(load(this.#context.signal), resolve);
    return promise;
  }

  async #follow(source: Promise<T> | AsyncIterable<T>, settle: () => void): Promise<void> {
    const set = (value: T | undefined, notes: readonly string[]): void => {
      [this.value, this.last, this.notes] = [value, value ?? this.last, notes];
      this.#context.rerender();
      settle();
    };
    try {
      for await (const value of Symbol.asyncIterator in source ? source : [source]) set(value, []);
    } catch (error) {
      // The next read has the token of another page.
      if (hasCode(error, Code.UNAUTHENTICATED)) this.#startedMs = -Infinity;
      else set(undefined, [`cannot read ${this.#title}: ${whyOf(error)}`]);
    } finally {
      this.#first = undefined;
      settle();
    }
  }
}
