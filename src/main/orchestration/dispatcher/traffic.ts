/** Whether events are so rare that waiting for more of them would only add latency (DSP21). */

export const LIGHT_TRAFFIC = { events: 8, periodMs: 250 } as const;

export class Traffic {
  readonly #nowMs: () => number;
  /** The times of the latest events, as a ring. */
  readonly #times = new Float64Array(LIGHT_TRAFFIC.events).fill(-Infinity);
  #oldest = 0;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Counts an event. Returns whether traffic in the last period, including it, was light. */
  count(): boolean {
    const nowMs = this.#nowMs();
    const isLight = nowMs - (this.#times[this.#oldest] ?? nowMs) >= LIGHT_TRAFFIC.periodMs;
    this.#times[this.#oldest] = nowMs;
    this.#oldest = (this.#oldest + 1) % this.#times.length;
    return isLight;
  }
}
