/** Lets large waves of drafts take turns, so that other work never queues behind all of them (SVC129). */
import type { Part } from '../rows.ts';

type Waiting = { readonly size: number; readonly admit: () => void };

export class WaveQueue {
  readonly #draftsMax: number;
  /** Smallest first, and then oldest first. */
  readonly #waiting: Waiting[] = [];
  /** The drafts of the waves that were admitted, and have not ended. */
  #drafts = 0;

  /** No further wave begins while the open ones have `draftsMax` drafts. */
  constructor(draftsMax: number) {
    this.#draftsMax = draftsMax;
  }

  /** Runs a wave of `size` drafts when its turn has come. */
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
      // A reconcile can also end while it waits.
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
