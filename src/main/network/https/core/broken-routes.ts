/**
 * Tells the leader which restarts have broken a route, so that it keeps their old tasks (EDG103). Pure.
 *
 * A waiting command needs at least the monitor period to confirm a route's errors, and the old tasks would stop just
 * before its verdict. Its checks pass through the leader, which only reads their results here. The verdict and the
 * rollback stay with the command, and nothing is kept once it stops checking.
 *
 * A check does not say which task has failed. In any other update that may be an old one, as after a migration, and
 * keeping it would fail a good release.
 */
import { hasOnlyRestarted } from '../../../../shared/model/services/dirty.ts';
import { GOOD_CHECKS, MONITOR_MS } from '../../../../shared/model/services/monitor.ts';
import type { RouteCheck } from '../../../../shared/wire/gen/edge.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { View } from '../../../cluster/store/view.ts';

type Checked = {
  readonly specVersion: number;
  /** The routes that answered the last check of this version, and of the version before it. */
  readonly answering: ReadonlySet<string>;
  readonly before: ReadonlySet<string>;
  readonly failedAtMs: number;
  /** Since that failure. */
  readonly goodChecks: number;
};

const versionOf = ({ specVersion }: Service): number => specVersion?.index ?? 0;

export class BrokenRoutes {
  readonly #services = new Map<string, Checked>();
  readonly #nowMs: () => number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  note(view: View, serviceId: string, checks: readonly RouteCheck[]): void {
    const service = view.services.get(serviceId);
    if (service === undefined || checks.length === 0) return;
    const last = this.#services.get(serviceId);
    if (last === undefined)
      for (const id of this.#services.keys()) if (!view.services.get(id)) this.#services.delete(id);
    const specVersion = versionOf(service);
    const same = last?.specVersion === specVersion ? last : undefined;
    const before = same?.before ?? last?.answering ?? new Set<string>();
    const hasFailed = checks.some(({ route, status }) => status >= 500 && before.has(route));
    this.#services.set(serviceId, {
      specVersion,
      answering: new Set(checks.flatMap(({ route, status }) => (status < 500 ? route : []))),
      before,
      failedAtMs: hasFailed ? this.#nowMs() : (same?.failedAtMs ?? -Infinity),
      goodChecks: hasFailed ? 0 : (same?.goodChecks ?? 0) + 1,
    });
  }

  /** Whether a route that answered before the service's restart is failing its checks. */
  readonly has = (service: Service): boolean => {
    const last = this.#services.get(service.id);
    return (
      last?.specVersion === versionOf(service) &&
      last.goodChecks < GOOD_CHECKS &&
      this.#nowMs() < last.failedAtMs + MONITOR_MS &&
      hasOnlyRestarted(service)
    );
  };
}
