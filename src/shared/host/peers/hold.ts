/**
 * A queue of connections that no task can accept yet (MSH3). Only the oldest retries; when it succeeds, the others
 * are released.
 */

/** How long a connection waits for a task: long enough to replace a service's only replica. */
export const HOLD_MS = 10_000;

/** The retry interval of the oldest connection. */
const PERIOD_MS = 50;

type Waiter = { readonly untilMs: number; readonly go: (mayTry: boolean) => void };

export class Hold {
  #waiters: Waiter[] = [];
  #timer: NodeJS.Timeout | undefined;

  get size(): number {
    return this.#waiters.length;
  }

  /** Resolves with true when the caller should retry, and with false at the deadline. */
  wait(untilMs: number): Promise<boolean> {
    this.#timer ??= setInterval(() => this.#tick(), PERIOD_MS);
    return new Promise((resolve) => {
      // Ordered by deadline, so a connection keeps its position after a failed retry.
      const at = this.#waiters.findIndex((other) => other.untilMs > untilMs);
      const waiter = { untilMs, go: resolve };
      if (at < 0) this.#waiters.push(waiter);
      else this.#waiters.splice(at, 0, waiter);
    });
  }

  retryOldest(): void {
    this.#waiters.shift()?.go(true);
    this.#rest();
  }

  /** Lets all connections retry. */
  release(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    this.#rest();
    for (const { go } of waiters) go(true);
  }

  /** Fails all waiting connections. */
  end(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    this.#rest();
    for (const { go } of waiters) go(false);
  }

  #tick(): void {
    const nowMs = performance.now();
    while ((this.#waiters[0]?.untilMs ?? Infinity) <= nowMs) this.#waiters.shift()?.go(false);
    this.retryOldest();
  }

  #rest(): void {
    if (this.#waiters.length > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
