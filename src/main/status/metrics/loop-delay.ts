/** The longest recent delay of this thread's event loop. Reading does not reset it, so several scrapers agree. */
const TICK_MS = 100;
const WINDOW_MS = 60_000;

export class LoopDelay implements Disposable {
  readonly #timer = setInterval(() => this.#tick(), TICK_MS).unref();
  #tickedMs = performance.now();
  #windowStartMs = this.#tickedMs;
  #currentMs = 0;
  #previousMs = 0;

  get maxMs(): number {
    return Math.max(this.#currentMs, this.#previousMs);
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  #tick(): void {
    const nowMs = performance.now();
    if (nowMs - this.#windowStartMs >= WINDOW_MS) {
      [this.#windowStartMs, this.#previousMs, this.#currentMs] = [nowMs, this.#currentMs, 0];
    }
    this.#currentMs = Math.max(this.#currentMs, nowMs - this.#tickedMs - TICK_MS);
    this.#tickedMs = nowMs;
  }
}
