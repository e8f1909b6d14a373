/** What a node's recent captures have cost, and how long the next waits after a costly failure (VND14, VND15). */
import { backoffMs } from '../../../shared/kit/backoff.ts';
import { durationOf, durationText } from '../../../shared/model/time.ts';
import type { CaptureCost } from '../../../shared/wire/gen/volume_jobs.ts';
import type { CaptureRequest } from '../tools.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Less than a day, so that yesterday's run of a daily schedule begins the period. */
const PERIOD_MS = 23 * HOUR_MS;
const RETRY = { firstMs: 30_000, maxMs: HOUR_MS } as const;
/** The reported pause is the median of this many, so that one slow capture does not count. */
const PAUSES = 5;

export type Purpose = CaptureRequest['purpose'];
/** `bytes` were written to the mirror. `pausedMs` is undefined for a volume that is read without a pause. */
export type Measured = { readonly pausedMs: number | undefined; readonly bytes: number };

type Sample = Measured & { readonly atMs: number };
type Failure = {
  readonly settings: string;
  readonly count: number;
  readonly untilMs: number;
  readonly message: string;
};
type Past = { samples: Sample[]; failure?: Failure | undefined };
type Attempt = Pick<CaptureRequest, 'purpose' | 'volumes' | 'maxPauseMs'>;

const settingsOf = ({ volumes, maxPauseMs }: Attempt): string =>
  [maxPauseMs, ...volumes.map(({ recordId }) => recordId)].join();

const sum = (samples: readonly Sample[]): number =>
  samples.reduce((total, { bytes }) => total + bytes, 0);

export class CaptureHistory {
  readonly #nowMs: () => number;
  /** By record id. */
  readonly #volumes = new Map<string, Record<Purpose, Past>>();

  /** @param nowMs a monotonic clock */
  constructor(nowMs: () => number = () => performance.now()) {
    this.#nowMs = nowMs;
  }

  get recordIds(): Iterable<string> {
    return this.#volumes.keys();
  }

  forget(recordId: string): void {
    this.#volumes.delete(recordId);
  }

  add(recordId: string, purpose: Purpose, measured: Measured): void {
    const past = this.#past(recordId, purpose);
    const atMs = this.#nowMs();
    const isAlike = ({ pausedMs }: Sample): boolean =>
      (pausedMs === undefined) === (measured.pausedMs === undefined);
    const all = [...past.samples.filter(isAlike), { ...measured, atMs }];
    const first = all.findLastIndex((each) => atMs - each.atMs >= PERIOD_MS);
    past.samples = all.slice(Math.max(0, first));
  }

  /**
   * Captures are only added up until a day has passed, because those on request can be seconds apart. A few copies
   * are enough for a rate, since most follow the schedule. The first is left out, because it has filled the mirror.
   */
  costOf(recordId: string, purpose: Purpose): CaptureCost | undefined {
    const { samples = [] } = this.#volumes.get(recordId)?.[purpose] ?? {};
    const [first, last] = [samples[0], samples.at(-1)];
    if (first === undefined || last === undefined) return undefined;
    const spanMs = last.atMs - first.atMs;
    if (purpose === 'copy' && spanMs === 0) return undefined;
    const isRate = (purpose === 'copy' && samples.length >= PAUSES) || spanMs >= PERIOD_MS;
    const pauses = samples
      .slice(-PAUSES)
      .map(({ pausedMs = 0 }) => pausedMs)
      .toSorted((a, b) => a - b);
    return {
      pause: durationOf(pauses[(pauses.length - 1) >> 1] ?? 0),
      dailyBytes: Math.round(sum(samples.slice(1)) * (isRate ? DAY_MS / spanMs : 1)),
    };
  }

  /** @throws the last failure again, while its backoff lasts and the settings are the same */
  requireDue(attempt: Attempt): void {
    const failure = this.#failureOf(attempt);
    if (failure !== undefined && this.#nowMs() < failure.untilMs) throw new Error(failure.message);
  }

  /** Returns the cause, with the backoff. */
  failed(attempt: Attempt, cause: string): string {
    const count = (this.#failureOf(attempt)?.count ?? 0) + 1;
    const delayMs = backoffMs(RETRY, count - 1);
    const message = `${cause}. Attempts are at least ${durationText(durationOf(delayMs))} apart`;
    const untilMs = this.#nowMs() + delayMs;
    this.#setFailure(attempt, { settings: settingsOf(attempt), count, untilMs, message });
    return message;
  }

  succeeded(attempt: Attempt): void {
    this.#setFailure(attempt, undefined);
  }

  #failureOf(attempt: Attempt): Failure | undefined {
    const { failure } = this.#past(attempt.volumes[0]?.recordId ?? '', attempt.purpose);
    return failure?.settings === settingsOf(attempt) ? failure : undefined;
  }

  #setFailure({ volumes, purpose }: Attempt, failure: Failure | undefined): void {
    for (const { recordId } of volumes) this.#past(recordId, purpose).failure = failure;
  }

  #past(recordId: string, purpose: Purpose): Past {
    const empty = { copy: { samples: [] }, backup: { samples: [] } };
    return this.#volumes.getOrInsert(recordId, empty)[purpose];
  }
}
