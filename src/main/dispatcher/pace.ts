/**
 * Paces the assignment streams. Each waits for a batching window, and only a few send per
 * event-loop iteration. Under load a stream waits longer in the queue and collects more changes, so
 * messages become fewer and larger and iterations stay short. Otherwise it waits only for the
 * window.
 *
 * Each message causes status reports. If calls are already queued, more messages lengthen that
 * queue, and a long-queued call is expensive: the garbage collector moves it twice and frees it in
 * a pause.
 */

import type { Turns } from '../kit/turns.ts';

/** Streams resumed per turn; never 0, so that a flood of calls cannot starve assignments. */
const LOOPS_PER_TURN = { usually: 8, whileCallsWait: 1 } as const;

export class Pace {
  readonly #windowMs: number;
  readonly #turns: Turns;
  readonly #callsWait: () => boolean;
  /** In arrival order. */
  #waiting: { readonly dueMs: number; readonly go: () => void }[] = [];
  #next = 0;
  #isScheduled = false;

  /** `windowMs` is how long a loop waits for more changes. */
  constructor(windowMs: number, turns: Turns, callsWait: () => boolean = () => false) {
    this.#windowMs = windowMs;
    this.#turns = turns;
    this.#callsWait = callsWait;
  }

  /** Resolves after the batching window, in call order. Without `gathers`, it skips the window. */
  turn({ gathers = true } = {}): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#waiting.push({
      dueMs: this.#turns.nowMs() + (gathers ? this.#windowMs : 0),
      go: resolve,
    });
    this.#schedule();
    return promise;
  }

  #schedule(): void {
    const first = this.#waiting[this.#next];
    if (this.#isScheduled || first === undefined) return;
    this.#isScheduled = true;
    const delayMs = first.dueMs - this.#turns.nowMs();
    const run = (): void => this.#run();
    if (delayMs > 0) this.#turns.after(Math.ceil(delayMs), run);
    else this.#turns.soon(run);
  }

  #run(): void {
    this.#isScheduled = false;
    const nowMs = this.#turns.nowMs();
    const loops = this.#callsWait() ? LOOPS_PER_TURN.whileCallsWait : LOOPS_PER_TURN.usually;
    for (let went = 0; went < loops; went += 1) {
      const first = this.#waiting[this.#next];
      if (first === undefined || first.dueMs > nowMs) break;
      this.#next += 1;
      first.go();
    }
    // Compact the queue even if it never empties.
    if (this.#next * 2 >= this.#waiting.length) {
      this.#waiting = this.#waiting.slice(this.#next);
      this.#next = 0;
    }
    this.#schedule();
  }
}
