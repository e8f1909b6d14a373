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
  /** By the release that broke the requests, if that is known. */
  readonly changedServices: readonly string[];
};

export class RouteVisitors {
  readonly #sinceMs: number;
  /** Whether the change must also repair what an earlier release has broken (RLS91). */
  readonly #inherits: boolean;
  #convergedAtMs: number | undefined;

  constructor(baseline: RouteBaseline | undefined, nowMs: number) {
    this.#sinceMs = baseline?.sinceMs ?? nowMs;
    this.#inherits = baseline?.isRollback === false;
  }

  /** Call this once all services have converged. Undefined if no failing request counts against the change. */
  judge(requests: readonly BrokenRequest[], nowMs: number): VisitorsVerdict | undefined {
    const waitedMs = nowMs - (this.#convergedAtMs ??= nowMs);
    const isNew = ({ firstAgeMs }: BrokenRequest): boolean => nowMs - firstAgeMs >= this.#sinceMs;
    const begun = requests.filter(
      (each) => isNew(each) || (this.#inherits && each.confirmed && each.release > 0),
    );
    if (begun.length === 0) return undefined;
    const lasting = begun.filter(
      ({ confirmed, lastAgeMs }) => confirmed && waitedMs - lastAgeMs >= SETTLE_MS,
    );
    const shown = lasting.length > 0 ? lasting : begun;
    const names = shown.slice(0, NAMED_MAX).map(brokenText);
    const more = shown.length > NAMED_MAX ? ` and ${shown.length - NAMED_MAX} more` : '';
    const verb = lasting.length > 0 ? 'keep failing' : 'have failed';
    const inherited = shown.find((each) => !isNew(each));
    const before = inherited ? `release ${inherited.release}` : 'this change';
    const changedServices = [...new Set(shown.flatMap((each) => each.changedServices))];
    const message = `visitors' requests that worked before ${before} ${verb}: ${names.join(', ')}${more}`;
    if (lasting.length > 0) return { outcome: 'failed', message, changedServices };
    return { outcome: waitedMs < WAIT_MS ? 'waiting' : 'converged', message, changedServices };
  }
}
