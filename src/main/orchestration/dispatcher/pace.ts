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

import type { Turns } from '../../base/kit/turns.ts';

/** Streams resumed per turn; never 0, so that a flood of calls cannot starve assignments. */
const LOOPS_PER_TURN = { usually: 8, whileCallsWait: 1 } as const;

/** When streams wait beyond their window for the rest of a burst of new tasks (DSP22). */
export const BURST = {
  /** Fewer tasks are no burst. */
  tasks: 50,
  /** A message with this many tasks amortizes its own cost, and that of the node's report. */
  tasksPerStream: 32,
  holdMs: 200,
} as const;

const HOLD_POLL_MS = 3;

export type Load = {
  /** Whether nodes' calls are queued. */
  readonly callsWait?: (() => boolean) | undefined;
  /** Whether new tasks are about to be committed. */
  readonly tasksFollow?: () => boolean;
};

type Waiting = { readonly dueMs: number; readonly gathers: boolean; readonly go: () => void };

export class Pace {
  readonly #windowMs: number;
  readonly #turns: Turns;
  readonly #load: Load;
  /** In arrival order. */
  #waiting: Waiting[] = [];
  #next = 0;
  #isScheduled = false;
  /** Tasks assigned since all due streams were last resumed. */
  #assigned = 0;
  #assignedAtMs = 0;

  /** `windowMs` is how long a loop waits for more changes. */
  constructor(windowMs: number, turns: Turns, load: Load = {}) {
    this.#windowMs = windowMs;
    this.#turns = turns;
    this.#load = load;
  }

  /** Called for a commit that gives this many tasks to nodes with a stream. */
  assigned(tasks: number): void {
    this.#assigned += tasks;
    this.#assignedAtMs = this.#turns.nowMs();
  }

  /** Resolves after the batching window, in call order. Without `gathers`, it skips the window. */
  turn({ gathers = true } = {}): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#waiting.push({
      dueMs: this.#turns.nowMs() + (gathers ? this.#windowMs : 0),
      gathers,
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

  #isHeld(nowMs: number): boolean {
    const first = this.#waiting[this.#next];
    if (first?.gathers !== true || nowMs >= first.dueMs + BURST.holdMs) return false;
    const streams = this.#waiting.length - this.#next;
    if (this.#assigned < BURST.tasks || this.#assigned >= streams * BURST.tasksPerStream)
      return false;
    return nowMs - this.#assignedAtMs < this.#windowMs || this.#load.tasksFollow?.() === true;
  }

  #run(): void {
    const nowMs = this.#turns.nowMs();
    if (this.#isHeld(nowMs)) return void this.#turns.after(HOLD_POLL_MS, () => this.#run());
    this.#isScheduled = false;
    const loops =
      this.#load.callsWait?.() === true ? LOOPS_PER_TURN.whileCallsWait : LOOPS_PER_TURN.usually;
    for (let went = 0; went < loops; went += 1) {
      const first = this.#waiting[this.#next];
      if (first === undefined || first.dueMs > nowMs) break;
      this.#next += 1;
      first.go();
    }
    if (this.#next === this.#waiting.length || nowMs < (this.#waiting[this.#next]?.dueMs ?? 0))
      this.#assigned = 0;
    // Compact the queue even if it never empties.
    if (this.#next * 2 >= this.#waiting.length) {
      this.#waiting = this.#waiting.slice(this.#next);
      this.#next = 0;
    }
    this.#schedule();
  }
}
