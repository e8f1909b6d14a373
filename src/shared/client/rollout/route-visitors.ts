/** Decides whether visitors' requests that have begun to fail also fail a rollout (EDG68). Pure. */
import { brokenText } from '../../model/monitoring/broken-requests.ts';
import type { BrokenRequest } from '../../wire/gen/edge.ts';
import type { RouteBaseline } from './route-baseline.ts';

/** For how long a rollout that has converged waits for failures to be confirmed, or to end. */
const WAIT_MS = 30_000;
/** Failures must continue this long after that, or they may come from the update itself. */
const SETTLE_MS = 3000;
const NAMED_MAX = 3;

export type VisitorsVerdict = {
  readonly outcome: 'waiting' | 'failed' | 'converged';
  readonly message: string;
};

export class RouteVisitors {
  readonly #sinceMs: number;
  #convergedAtMs: number | undefined;

  constructor(baseline: RouteBaseline | undefined, nowMs: number) {
    this.#sinceMs = baseline?.sinceMs ?? nowMs;
  }

  /** Call this once all services have converged. Undefined if no failing request counts against the change. */
  judge(requests: readonly BrokenRequest[], nowMs: number): VisitorsVerdict | undefined {
    const waitedMs = nowMs - (this.#convergedAtMs ??= nowMs);
    const begun = requests.filter(({ firstAgeMs }) => nowMs - firstAgeMs >= this.#sinceMs);
    if (begun.length === 0) return undefined;
    const lasting = begun.filter(
      ({ confirmed, lastAgeMs }) => confirmed && waitedMs - lastAgeMs >= SETTLE_MS,
    );
    const shown = lasting.length > 0 ? lasting : begun;
    const names = shown.slice(0, NAMED_MAX).map(brokenText);
    const more = shown.length > NAMED_MAX ? ` and ${shown.length - NAMED_MAX} more` : '';
    const verb = lasting.length > 0 ? 'keep failing' : 'have failed';
    const message = `visitors' requests that worked before this change ${verb}: ${names.join(', ')}${more}`;
    if (lasting.length > 0) return { outcome: 'failed', message };
    return { outcome: waitedMs < WAIT_MS ? 'waiting' : 'converged', message };
  }
}
