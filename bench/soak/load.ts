/** Repeats operations at a steady rate, and counts those that fail. */
import { setTimeout as sleep } from 'node:timers/promises';

export type Operation = {
  readonly name: string;
  /**
   * The interval between starts. A run that takes longer delays the next, so load never piles up.
   */
  readonly everyMs: number;
  /** @param signal aborts when the run has taken too long */
  readonly run: (round: number, signal: AbortSignal) => Promise<void>;
};

type Tally = { done: number; failed: number; readonly errors: Set<string> };

/** The timeout of one operation: long enough for a rolling update on an overloaded host. */
const TIMEOUT_MS = 180_000;
/** At most this many distinct error messages are printed for each operation. */
const ERRORS_MAX = 5;

export class Load {
  readonly #tallies = new Map<string, Tally>();
  readonly #note: (text: string) => void;

  constructor(note: (text: string) => void) {
    this.#note = note;
  }

  get failed(): number {
    return [...this.#tallies.values()].reduce((sum, { failed }) => sum + failed, 0);
  }

  /** Never rejects. Resolves when the last run that began before `endMs` has ended. */
  async repeat({ name, everyMs, run }: Operation, endMs: number): Promise<void> {
    const tally: Tally = { done: 0, failed: 0, errors: new Set() };
    this.#tallies.set(name, tally);
    for (let round = 0; performance.now() < endMs; round++) {
      const nextMs = Math.min(endMs, performance.now() + everyMs);
      try {
        await withTimeout((signal) => run(round, signal));
        tally.done += 1;
      } catch (error) {
        tally.failed += 1;
        const why = String(error);
        if (tally.errors.size < ERRORS_MAX && !tally.errors.has(why)) {
          tally.errors.add(why);
          this.#note(`${name} failed: ${why}`);
        }
      }
      await sleep(Math.max(0, nextMs - performance.now()) + 1);
    }
  }

  print(): void {
    this.#note(`\n${'operation'.padEnd(32)}${'done'.padStart(10)} ${'failed'.padStart(10)}`);
    for (const [name, { done, failed }] of this.#tallies) {
      this.#note(`${name.padEnd(32)}${String(done).padStart(10)} ${String(failed).padStart(10)}`);
    }
  }
}

/** Rejects in time even if `run` ignores its signal. */
async function withTimeout(run: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const limit = new AbortController();
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(() => {
    late.reject(new Error(`no result in ${TIMEOUT_MS / 1000} s`));
    limit.abort();
  }, TIMEOUT_MS);
  try {
    await Promise.race([run(limit.signal), late.promise]);
  } finally {
    clearTimeout(timer);
  }
}
