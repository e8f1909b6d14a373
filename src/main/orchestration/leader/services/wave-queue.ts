/**
 * Limits how many large batches of new tasks (*waves*, see `early-placement.ts`) are placed at a
 * time, so that other work never queues behind all of them (SVC129).
 */
import type { Part } from '../rows.ts';

type Waiting = { readonly size: number; readonly admit: () => void };

export class WaveQueue {
  readonly #draftsMax: number;
  /** The waiting batches, smallest first, and then oldest first. */
  readonly #waiting: Waiting[] = [];
  /** The total size of the batches that were admitted and have not ended. */
  #drafts = 0;

  /** @param draftsMax no further batch is admitted while the running ones total this many tasks */
  constructor(draftsMax: number) {
    this.#draftsMax = draftsMax;
  }

  /** Waits until a batch of `size` new tasks is admitted, and then runs it. */
  *inTurn<T>(size: number, wave: Part<T>): Part<T> {
    const { promise, resolve: admit } = Promise.withResolvers<void>();
    const own = { size, admit };
    const at = this.#waiting.findLastIndex((other) => other.size <= size) + 1;
    this.#waiting.splice(at, 0, own);
    this.#admit();
    try {
      if (this.#waiting.includes(own)) yield promise;
      return yield* wave;
    } finally {
      // The reconcile may have been cancelled while the batch was still waiting.
      const place = this.#waiting.indexOf(own);
      if (place === -1) this.#drafts -= size;
      else this.#waiting.splice(place, 1);
      this.#admit();
    }
  }

  #admit(): void {
    while (this.#drafts < this.#draftsMax) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      this.#drafts += next.size;
      next.admit();
    }
  }
}
