/**
 * Capped exponential backoff for reconnecting to a manager, with jitter so that nodes do not all
 * return at once (AGT1).
 */
export const BACKOFF = { stepMs: 100, maxMs: 8000 } as const;

export class Backoff {
  #boundMs = 0;

  /** After a failure: increases the bound and returns a random delay below it. */
  next(randBelow: (limit: number) => number): number {
    this.#boundMs = Math.min(BACKOFF.stepMs + 2 * this.#boundMs, BACKOFF.maxMs);
    return randBelow(this.#boundMs);
  }

  /** After a success. */
  reset(): void {
    this.#boundMs = 0;
  }
}
