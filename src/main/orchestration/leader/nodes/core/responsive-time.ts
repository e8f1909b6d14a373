/**
 * A clock for heartbeat deadlines that advances only while this manager could receive heartbeats.
 * While its thread is blocked or callers are queued, a healthy node looks dead, and replacing its
 * tasks would add more load.
 *
 * Pure: each tick supplies the elapsed time.
 */
export const RESPONSIVE_TIME = {
  tickMs: 250,
  /** A later tick means the thread was blocked; the excess does not count. */
  lateMsMax: 250,
  /** The share that always counts, so that a dead node is detected under any load. */
  shareMin: 0.1,
  /** The manager is overloaded once callers have been queued continuously for this long. */
  behindMs: 1000,
} as const;

export class ResponsiveTime {
  #unresponsiveMs = 0;
  #waitingMs = 0;

  /**
   * @param callersWait whether any caller is queued
   * @param plannedMs the intended time since the previous tick
   */
  tick(elapsedMs: number, callersWait: boolean, plannedMs: number = RESPONSIVE_TIME.tickMs): void {
    const responsiveMs = callersWait
      ? 0
      : Math.min(elapsedMs, plannedMs + RESPONSIVE_TIME.lateMsMax);
    this.#waitingMs = callersWait ? this.#waitingMs + elapsedMs : 0;
    this.#unresponsiveMs +=
      elapsedMs - Math.max(responsiveMs, elapsedMs * RESPONSIVE_TIME.shareMin);
  }

  /** Whether the manager is persistently overloaded. */
  get isBehind(): boolean {
    return this.#waitingMs >= RESPONSIVE_TIME.behindMs;
  }

  /** Subtracts the unresponsive time from `nowMs`. */
  at(nowMs: number): number {
    return nowMs - this.#unresponsiveMs;
  }
}
