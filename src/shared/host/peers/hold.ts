/**
 * Connections that no task can take yet (MSH3). They are not all tried again at once: the one that has
 * waited longest tries, and when a task takes it, so do the others.
 */

/** How long a task may be awaited: long enough for the only replica to be replaced. */
export const HOLD_MS = 10_000;

/** How often the one in front tries. */
const PERIOD_MS = 50;

type Waiter = { readonly untilMs: number; readonly go: (mayTry: boolean) => void };

export class Hold {
  #waiters: Waiter[] = [];
  #timer: NodeJS.Timeout | undefined;

  get size(): number {
    return this.#waiters.length;
  }

  /** Resolves when it is worth to try again; with false when time is up. */
  wait(untilMs: number): Promise<boolean> {
    this.#timer ??= setInterval(() => this.#tick(), PERIOD_MS);
    return new Promise((resolve) => {
      // Whoever tried in vain goes back to his place.
      const at = this.#waiters.findIndex((other) => other.untilMs > untilMs);
      const waiter = { untilMs, go: resolve };
      if (at < 0) this.#waiters.push(waiter);
      else this.#waiters.splice(at, 0, waiter);
    });
  }

  /** A task takes connections. */
  release(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    this.#rest();
    for (const { go } of waiters) go(true);
  }

  /** Nobody need wait any more. */
  end(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    this.#rest();
    for (const { go } of waiters) go(false);
  }

  #tick(): void {
    const nowMs = performance.now();
    while ((this.#waiters[0]?.untilMs ?? Infinity) <= nowMs) this.#waiters.shift()?.go(false);
    this.#waiters.shift()?.go(true);
    this.#rest();
  }

  #rest(): void {
    if (this.#waiters.length > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
