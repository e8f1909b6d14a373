/**
 * When a node tries to open its next session: after an exponential backoff with jitter (AGT1), and in a large cluster
 * at its own turn of the leader's reconnect window (AGT18).
 */
export const BACKOFF = { stepMs: 100, maxMs: 8000, windowMaxMs: 60_000 } as const;

export class Backoff {
  #boundMs = 0;
  #skips = false;
  #windowMs = 0;
  /** Since the last success. The first is the end of the session. */
  #failures = 0;
  #sinceFirstTurnMs = 0;

  /** The time over which the cluster's nodes spread their attempts; 0 for none. */
  get windowMs(): number {
    return this.#windowMs;
  }

  set windowMs(ms: number) {
    this.#windowMs = Math.min(ms, BACKOFF.windowMaxMs);
  }

  /**
   * The delay after a failure. In each of its turns the node tries all `managers`.
   *
   * The turns are one window apart, however long the attempts take. Otherwise the nodes that a busy manager has kept
   * waiting would come back in waves, with an idle manager between them.
   *
   * @param attemptMs how long the failed attempt has taken
   */
  next(randBelow: (limit: number) => number, managers = 1, attemptMs = 0): number {
    const attempts = this.#failures++;
    const backoffMs = this.#backOff(randBelow);
    const windowMs = this.#windowMs;
    if (windowMs === 0) return backoffMs;
    if (attempts === 0) return randBelow(windowMs);
    const elapsedMs = this.#sinceFirstTurnMs + attemptMs;
    const hasTriedAll = attempts % Math.max(1, managers) === 0;
    const delayMs = Math.max(backoffMs, hasTriedAll ? windowMs - (elapsedMs % windowMs) : 0);
    this.#sinceFirstTurnMs = elapsedMs + delayMs;
    return delayMs;
  }

  #backOff(randBelow: (limit: number) => number): number {
    if (this.#skips) {
      this.#skips = false;
      return 0;
    }
    this.#boundMs = Math.min(BACKOFF.stepMs + 2 * this.#boundMs, BACKOFF.maxMs);
    return randBelow(this.#boundMs);
  }

  /** Makes the next backoff zero, and leaves the bound as it is. */
  skip(): void {
    this.#skips = true;
  }

  /** After a success. */
  reset(): void {
    this.#boundMs = 0;
    this.#failures = 0;
    this.#sinceFirstTurnMs = 0;
  }
}
