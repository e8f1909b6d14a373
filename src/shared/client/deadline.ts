/** A timeout that is suspended while a wait is excused. Pure. */
export class Deadline {
  /** Assumes that the current excuses last as long as they may. Infinite without a timeout. */
  atMs: number;
  #excusedUntilMs: number;

  /** @param timeoutMs 0 for no limit */
  constructor(timeoutMs: number, nowMs: number) {
    this.atMs = timeoutMs > 0 ? nowMs + timeoutMs : Infinity;
    this.#excusedUntilMs = nowMs;
  }

  /** Ends the current excuses. Call it before each round of judgements. */
  resume(nowMs: number): void {
    this.atMs -= Math.max(0, this.#excusedUntilMs - nowMs);
    this.#excusedUntilMs = nowMs;
  }

  /** The time from the last `resume` until `untilMs` does not count. */
  excuse(untilMs: number | undefined): void {
    if (untilMs === undefined || untilMs <= this.#excusedUntilMs) return;
    this.atMs += untilMs - this.#excusedUntilMs;
    this.#excusedUntilMs = untilMs;
  }
}
