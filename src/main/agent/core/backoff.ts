/**
 * Capped exponential backoff for reconnecting to a manager, with jitter so that nodes do not all
 * return at once (AGT1).
 */
export const BACKOFF = { stepMs: 100, maxMs: 8000 } as const;

export class Backoff {
  #boundMs = 0;
  #skips = false;

  /** After a failure: increases the bound and returns a random delay below it. */
  next(randBelow: (limit: number) => number): number {
    if (this.#skips) {
      this.#skips = false;
      return 0;
    }
    this.#boundMs = Math.min(BACKOFF.stepMs + 2 * this.#boundMs, BACKOFF.maxMs);
    return randBelow(this.#boundMs);
  }

  /** Makes the next delay zero, and leaves the bound as it is. */
  skip(): void {
    this.#skips = true;
  }

  /** After a success. */
  reset(): void {
    this.#boundMs = 0;
  }
}
