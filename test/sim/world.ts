/**
 * Virtual time: events in order of their time, run one by one in this thread. Between two events all
 * promises settle, so the next one finds nothing half done; the same seed gives the same run.
 */
import assert from 'node:assert/strict';
import type { Cancel } from '../../src/main/base/kit/turns.ts';
import { VirtualTime } from '../../src/main/orchestration/leader/testing/virtual-time.ts';
import { idFrom } from '../../src/shared/kit/base36.ts';
import type { Env } from '../../src/shared/kit/env.ts';
import { Random } from '../../src/shared/kit/random.ts';
import { type Listen, Trace } from './trace.ts';

/** What the clocks of machines show when a run begins. */
export const EPOCH_MS = Date.UTC(2026, 0, 1);

export const errorOf = (thrown: unknown): Error =>
  thrown instanceof Error ? thrown : new Error('no error was thrown', { cause: thrown });

export class World {
  readonly seed: bigint;
  /** How often a manager has begun to run the leader's controllers. */
  leaderships = 0;
  readonly random: Random;
  /** For what a run is made of, so that the luck within it stays what it is. */
  readonly composition: Random;
  readonly time: VirtualTime;
  readonly #startMs: number;
  readonly #trace: Trace;
  #eventCount = 0;
  #defect: Error | undefined;

  /** @param listen hears every line of the trace. */
  constructor(seed: bigint, listen?: Listen, startMs = 0) {
    this.seed = seed;
    this.random = new Random(seed);
    this.composition = new Random(~seed);
    this.time = new VirtualTime(this.random, startMs);
    this.#startMs = startMs;
    this.#trace = new Trace(listen);
  }

  /** Since the run began. */
  get nowMs(): number {
    return this.time.turns.nowMs() - this.#startMs;
  }

  get eventCount(): number {
    return this.#eventCount;
  }

  /** Says what happens, and with what content: both become part of the run's digest. */
  note(what: string, content?: Uint8Array): void {
    this.#trace.note(this.nowMs, what, content);
  }

  /** What identifies the run so far. */
  digest(): string {
    return this.#trace.digest();
  }

  /** Something is as it must not be: the run has failed, for the first such reason. */
  readonly fail = (error: unknown): void => {
    this.#defect ??= errorOf(error);
  };

  after(delayMs: number, run: () => void): Cancel {
    assert(delayMs >= 0, 'nothing can be planned in the past');
    return this.time.after(delayMs, () => {
      this.#throwDefect();
      this.#eventCount += 1;
      run();
    });
  }

  pause(forMs: number): Promise<void> {
    return new Promise((resolve) => void this.after(forMs, resolve));
  }

  /** Lets everything happen that is planned for so long. @throws what the run has failed for */
  async pass(ms: number): Promise<void> {
    await this.time.pass(ms);
    this.#throwDefect();
  }

  #throwDefect(): void {
    if (this.#defect !== undefined) throw this.#defect;
  }

  /** With this world's luck. */
  env(nowMs: () => number): Env {
    const randBelow = (limit: number): number => this.random.below(limit);
    const newId = (): string => idFrom(Uint8Array.from({ length: 17 }, () => randBelow(256)));
    return { nowMs, randBelow, newId };
  }

  chance(percent: number): boolean {
    return this.random.unit() * 100 < percent;
  }

  /** Anything from 0 up to, not including, `most`. */
  upTo(most: number): number {
    return this.random.unit() * most;
  }

  pick<T>(items: readonly T[]): T {
    const item = items[this.random.below(items.length)];
    assert(item !== undefined, 'nothing to pick from');
    return item;
  }
}
