/**
 * Repeats a task's health check by Docker's rules: the first check runs after an interval, failures count once the
 * start period is over or the task was healthy, and `retries` of them in a row make the task unhealthy.
 */
import { after } from '../../../shared/kit/after.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { HEALTH_DEFAULTS } from '../../../shared/model/readiness.ts';

export type HealthTimes = {
  readonly intervalMs: number;
  readonly timeoutMs: number;
  readonly startPeriodMs: number;
  readonly startIntervalMs: number;
  readonly retries: number;
  /** A task that was never healthy is not unhealthy before it is this old. */
  readonly startTimeoutMs?: number;
};

/** Replaces each 0 with Docker's default. */
export const withDefaults = (times: HealthTimes): HealthTimes => ({
  intervalMs: times.intervalMs || HEALTH_DEFAULTS.intervalMs,
  timeoutMs: times.timeoutMs || HEALTH_DEFAULTS.timeoutMs,
  startPeriodMs: times.startPeriodMs,
  startIntervalMs: times.startIntervalMs || 5000,
  retries: times.retries || HEALTH_DEFAULTS.retries,
});

/** The command of a check, or undefined if it is disabled. */
export function checkOf(
  test: readonly string[] | undefined,
  shell: readonly string[] = ['/bin/sh', '-c'],
): readonly string[] | undefined {
  const [kind, ...words] = test ?? [];
  if (kind === undefined || kind === 'NONE') return undefined;
  return kind === 'CMD-SHELL' ? [...shell, words.join(' ')] : words;
}

/** Runs the check once, and ends it after the timeout. Returns why it has failed, or undefined. */
export type Probe = (timeoutMs: number) => Promise<string | undefined>;

export type HealthClock = { readonly now: () => number; readonly after: typeof after };

/** The state of checks that began elsewhere. */
export type HealthPast = {
  /** Since the task's start. */
  readonly ageMs: number;
  /** Since the end of the last check. */
  readonly idleMs: number;
  readonly wasHealthy: boolean;
  readonly failures: number;
};

const REAL_CLOCK: HealthClock = { now: () => performance.now(), after };
const NO_PAST: HealthPast = { ageMs: 0, idleMs: 0, wasHealthy: false, failures: 0 };

export class Health {
  /** Resolves once the task is healthy, or unhealthy before it ever was. */
  readonly known: Promise<void>;
  /** Resolves when the task is unhealthy. */
  readonly lost: Promise<void>;
  /** Resolves when `retries` checks in a row have failed, even if the start timeout still protects the task. */
  readonly failing: Promise<void>;
  /** Why the last check failed. */
  failure: string | undefined;
  readonly #times: HealthTimes;
  readonly #probe: Probe;
  readonly #clock: HealthClock;
  readonly #startedMs: number;
  readonly #known = Promise.withResolvers<void>();
  readonly #lost = Promise.withResolvers<void>();
  readonly #failing = Promise.withResolvers<void>();
  #wasHealthy: boolean;
  #failures: number;
  /** By the start timeout, as of the last check. */
  #isProtected = false;
  #cancel: (() => void) | undefined;
  #isStopped = false;

  constructor(times: HealthTimes, probe: Probe, { clock = REAL_CLOCK, past = NO_PAST } = {}) {
    this.#times = times;
    this.#probe = probe;
    this.#clock = clock;
    this.#startedMs = clock.now() - past.ageMs;
    this.#wasHealthy = past.wasHealthy;
    this.#failures = past.failures;
    this.known = this.#known.promise;
    this.lost = this.#lost.promise;
    this.failing = this.#failing.promise;
    this.#advance(past.idleMs);
  }

  get status(): 'starting' | 'healthy' | 'unhealthy' {
    if (this.isFailing && !this.#isProtected) return 'unhealthy';
    return this.#wasHealthy ? 'healthy' : 'starting';
  }

  get isFailing(): boolean {
    return this.#failures >= this.#times.retries;
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
  }

  get #isInStartPeriod(): boolean {
    return !this.#wasHealthy && this.#clock.now() - this.#startedMs < this.#times.startPeriodMs;
  }

  #advance(idleMs: number): void {
    const { startTimeoutMs = 0 } = this.#times;
    const ageMs = Math.max(0, this.#clock.now() - this.#startedMs);
    this.#isProtected = !this.#wasHealthy && ageMs < startTimeoutMs;
    if (this.isFailing) this.#failing.resolve();
    if (this.status !== 'starting') this.#known.resolve();
    if (this.status === 'unhealthy') return this.#lost.resolve();
    const { intervalMs, startIntervalMs } = this.#times;
    const delayMs = (this.#isInStartPeriod ? startIntervalMs : intervalMs) - idleMs;
    this.#cancel = this.#clock.after(delayMs, () => void this.#check());
  }

  async #check(): Promise<void> {
    const counts = !this.#isInStartPeriod;
    const failure = await this.#probe(this.#times.timeoutMs).catch(whyOf);
    if (this.#isStopped) return;
    if (failure === undefined) {
      this.#wasHealthy = true;
      this.#failures = 0;
    } else if (counts) this.#failures += 1;
    this.failure = failure;
    this.#advance(0);
  }
}
