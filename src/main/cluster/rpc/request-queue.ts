/**
 * Limits the time that received calls take per event-loop iteration.
 *
 * One poll may bring the calls of a thousand nodes, and answering them all would block the thread.
 * Once a turn's budget is spent, further calls wait in a FIFO queue. Urgent calls skip the queue,
 * but their cost still counts against the budget.
 *
 * The queue needs no limit: each call is an open stream of its connection, and clients wait for
 * responses before they send much more.
 */
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { Method } from '../../../shared/rpc/service.ts';

/** The budget per turn; the call that exceeds it still finishes. */
export const TURN_MS = 4;
/** A call's estimated cost outside its handler: framing, TLS and the socket. */
const TRANSPORT_MS = 0.15;

/**
 * Calls that skip the queue: heartbeats and health checks, and raft messages, whose order matters
 * and on which leadership depends.
 */
const PROMPT: ReadonlySet<string> = new Set([
  SERVICES.Dispatcher.Heartbeat.path,
  SERVICES.Health.Check.path,
  ...Object.values(SERVICES.Raft).map(({ path }) => path),
]);

export const isPrompt = ({ path }: Pick<Method, 'path'>): boolean => PROMPT.has(path);

/** The event loop and its clock. */
type Turns = { readonly nowMs: () => number; readonly nextTurn: (run: () => void) => unknown };

const REAL: Turns = { nowMs: () => performance.now(), nextTurn: setImmediate };

export class RequestQueue {
  readonly #turns: Turns;
  #waiting: (() => void)[] = [];
  #spentMs = 0;
  #turnIsBooked = false;

  constructor(turns: Turns = REAL) {
    this.#turns = turns;
  }

  get size(): number {
    return this.#waiting.length;
  }

  /** Runs `begin`, which must not throw, now or in a later turn. */
  add(begin: () => void, prompt = false): void {
    if (!prompt && (this.#waiting.length > 0 || this.#spentMs >= TURN_MS))
      this.#waiting.push(begin);
    else this.#run(begin);
    this.#scheduleTurn();
  }

  #run(begin: () => void): void {
    const fromMs = this.#turns.nowMs();
    begin();
    this.#spentMs += this.#turns.nowMs() - fromMs + TRANSPORT_MS;
  }

  #scheduleTurn(): void {
    if (this.#turnIsBooked) return;
    this.#turnIsBooked = true;
    this.#turns.nextTurn(() => this.#onTurn());
  }

  #onTurn(): void {
    this.#turnIsBooked = false;
    this.#spentMs = 0;
    const waiting = this.#waiting;
    let begun = 0;
    while (begun < waiting.length && this.#spentMs < TURN_MS) this.#run(waiting[begun++]!);
    if (begun === 0) return;
    // Calls added meanwhile were appended to the same array.
    this.#waiting = waiting.slice(begun);
    this.#scheduleTurn();
  }
}
