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
  /** Begins a short piece of work; what it gives tells whether there is time left for more of it. */
  readonly turn: () => () => boolean;
};

/** How long a short piece of work may hold the event loop. */
const TURN_MS = 4;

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
  /** Undefined until the first piece of a turn. */
  #untilMs: number | undefined;

  add(run: () => void): Cancel {
    const piece: { run: (() => void) | undefined } = { run };
    this.#waiting.push(piece);
    setImmediate(this.#next);
    return () => (piece.run = undefined);
  }

  readonly #next = (): void => {
    if (this.#untilMs === undefined) {
      this.#untilMs = performance.now() + TURN_MS;
      setImmediate(this.#renew).unref();
    } else if (performance.now() >= this.#untilMs) {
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
    const untilMs = performance.now() + TURN_MS;
    return () => performance.now() < untilMs;
  },
};
