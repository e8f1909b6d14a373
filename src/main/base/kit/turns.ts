/**
 * When things run: the turns of the event loop and the passing of time. Processes wire the real ones,
 * the simulation its virtual time.
 */

/** Takes a call back that has not begun; harmless afterwards. */
export type Cancel = () => void;

export type Turns = {
  /** Milliseconds on a clock that nobody sets. */
  readonly nowMs: () => number;
  /** Runs `run` when what runs now has ended, in this turn of the event loop. */
  readonly afterThis: (run: () => void) => void;
  /** Runs `run` in a later turn of the event loop, after all that was asked for before. */
  readonly soon: (run: () => void) => Cancel;
  /** Runs `run` every `periodMs` milliseconds. */
  readonly every: (periodMs: number, run: () => void) => Cancel;
  /** Runs `run` once, `delayMs` milliseconds from now at the earliest, however many they are. */
  readonly after: (delayMs: number, run: () => void) => Cancel;
  /**
   * Begins a short piece of work; what it gives tells whether there is time left for more of it. Where others have
   * used the turn up there is none from the start: the work then goes on `soon`, where it has its full time.
   */
  readonly turn: () => () => boolean;
};

/** How long a short piece of work may hold the event loop. */
const PIECE_MS = 4;
/** How long all pieces of a turn may, with whatever comes between them: calls, and the collector. */
const TURN_MS = 2 * PIECE_MS;

/** A clock that stands still while the event loop waits. */
const busyMs = (): number => performance.now() - performance.nodeTiming.idleTime;

/** The longest delay that a timer of the platform holds; one above it runs at once. */
const TIMER_MAX_MS = 2 ** 31 - 1;

function after(delayMs: number, run: () => void): Cancel {
  let timer: NodeJS.Timeout;
  const wait = (leftMs: number): void => {
    const stepMs = Math.min(leftMs, TIMER_MAX_MS);
    timer = setTimeout(() => (stepMs < leftMs ? wait(leftMs - stepMs) : run()), stepMs);
  };
  wait(Math.max(0, delayMs));
  return () => clearTimeout(timer);
}

/**
 * What is to run soon. Under load half a dozen parts each have a short piece of work for the next turn, and all
 * together are a long one: so a piece begins only while the turn has time, and sockets and timers come between.
 */
class Line {
  /** Each has one immediate, which runs whoever is first: promises of one piece settle before the next. */
  readonly #waiting: { run: (() => void) | undefined }[] = [];
  /** By `busyMs`; undefined until the first piece of a turn. Only the line begins one, so nobody can starve it. */
  #untilMs: number | undefined;

  /** Of this turn, also for pieces that a timer, the disk or a thread begins. */
  get leftMs(): number {
    return this.#untilMs === undefined ? TURN_MS : this.#untilMs - busyMs();
  }

  add(run: () => void): Cancel {
    const piece: { run: (() => void) | undefined } = { run };
    this.#waiting.push(piece);
    setImmediate(this.#next);
    return () => (piece.run = undefined);
  }

  readonly #next = (): void => {
    if (this.#untilMs === undefined) {
      this.#untilMs = busyMs() + TURN_MS;
      setImmediate(this.#renew).unref();
    } else if (this.leftMs < PIECE_MS) {
      setImmediate(this.#next);
      return;
    }
    this.#waiting.shift()?.run?.();
  };

  readonly #renew = (): void => {
    this.#untilMs = undefined;
  };
}

const line = new Line();

export const REAL_TURNS: Turns = {
  nowMs: () => performance.now(),
  afterThis: (run) => process.nextTick(run),
  soon: (run) => line.add(run),
  every: (periodMs, run) => {
    const timer = setInterval(run, periodMs);
    return () => clearInterval(timer);
  },
  after,
  turn: () => {
    const untilMs = performance.now() + Math.min(PIECE_MS, line.leftMs);
    return () => performance.now() < untilMs;
  },
};
