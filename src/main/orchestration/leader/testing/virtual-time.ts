/** Time that passes when the test says so, and turns of the event loop in it, drawn from a seed. */
import assert from 'node:assert/strict';
import { Agenda } from '../../../../shared/kit/agenda.ts';
import type { Random } from '../../../../shared/kit/random.ts';
import type { Cancel, Turns } from '../../../base/kit/turns.ts';

/** A turn comes this much later at most. */
const TURN_MS = 0.1;
/** A short piece of work has time for so many questions whether it has, at most. */
const STEPS_MAX = 20;
/** What happens at the same moment for more often than this goes on for ever. */
const MOMENT_MAX = 10_000;
/** Things that happen in one phase of the event loop. */
const PHASE = 16;

export class VirtualTime {
  /** What is going to happen. */
  readonly agenda = new Agenda();
  readonly #random: Random;
  #nowMs: number;
  /** Things that have happened at this very moment. */
  #atOnce = 0;

  constructor(random: Random, startMs = 1_700_000_000_000) {
    this.#random = random;
    this.#nowMs = startMs;
  }

  readonly nowMs = (): number => Math.floor(this.#nowMs);

  after(delayMs: number, run: () => void): Cancel {
    const entry = this.agenda.at(this.#nowMs + delayMs, run);
    return () => this.agenda.cancel(entry);
  }

  readonly turns: Turns = {
    nowMs: () => this.#nowMs,
    afterThis: queueMicrotask,
    soon: (run) => this.after(this.#random.unit() * TURN_MS, run),
    after: (delayMs, run) => this.after(delayMs, run),
    every: (periodMs, run) => {
      let cancel: Cancel;
      const again = (): void => {
        cancel = this.after(periodMs, () => {
          again();
          run();
        });
      };
      again();
      return () => cancel();
    },
    turn: () => {
      let left = 1 + this.#random.below(STEPS_MAX);
      return () => left-- > 0;
    },
  };

  /** Lets everything happen that is due meanwhile, each thing once all promises before it have settled. */
  async pass(ms: number): Promise<void> {
    const untilMs = this.#nowMs + ms;
    while (await inOnePhase(() => this.#happen(untilMs)));
    this.#nowMs = untilMs;
  }

  /** Lets the next thing happen. @returns whether there was one */
  #happen(untilMs: number): boolean {
    const dueMs = this.agenda.nextDueMs();
    if (dueMs === undefined || dueMs > untilMs) return false;
    this.#atOnce = dueMs > this.#nowMs ? 0 : this.#atOnce + 1;
    assert.ok(this.#atOnce < MOMENT_MAX, 'time stands still: something is done again and again');
    this.#nowMs = Math.max(this.#nowMs, dueMs);
    this.agenda.runDue(dueMs, 1);
    return true;
  }
}

/**
 * Takes several steps, until one finds nothing to do. Promises settle between immediates, and that costs no
 * round of the event loop.
 */
function inOnePhase(step: () => boolean): Promise<boolean> {
  return new Promise((resolve, reject) => {
    let goesOn = true;
    const run = (): void => {
      try {
        goesOn &&= step();
      } catch (error) {
        goesOn = false;
        reject(error);
      }
    };
    for (let i = 0; i < PHASE; i += 1) setImmediate(run);
    setImmediate(() => resolve(goesOn));
  });
}
