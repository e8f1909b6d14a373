/** Which routes answer before a change. A later 5xx does not fail the change on those that were new or failing (EDG64). */
import { awaitedPorts } from '../../model/readiness.ts';
import { millisOf } from '../../model/time.ts';
import { Code, hasCode } from '../../rpc/errors.ts';
import type { Service } from '../../wire/gen/objects.ts';
import type { AnsweredRoute, Release } from '../../wire/gen/releases.ts';
import { UpdateStatusUpdateState } from '../../wire/gen/types.ts';
import type { Cluster } from '../cluster.ts';
import { isGone } from '../outage.ts';

/** For how long a repeated command may roll back what an earlier one has changed. */
const REPEAT_MS = 3_600_000;

/** The service is gone, or the leader does not offer the call. */
const NO_BASELINE = [Code.NOT_FOUND, Code.UNIMPLEMENTED, Code.PERMISSION_DENIED];

export type RouteBaseline = {
  readonly answered: readonly AnsweredRoute[];
  /** No entry node could check the routes, so any of them may have answered (EDG100). */
  readonly isUnknown?: boolean;
  /** The change is a rollback that the user asked for, so it is never undone. */
  readonly isRollback: boolean;
  /** When it was taken. Visitors' requests that failed before do not count. */
  readonly sinceMs?: number;
};

export type BaselineOptions = {
  readonly isRollback?: boolean;
  /** The stack's releases, the newest first. */
  readonly releases?: readonly Release[];
};

/** Whether this is the version that a rollback of the service would restore. */
export const isPrevious = (service: Service, { specVersion }: AnsweredRoute): boolean =>
  service.previousSpec !== undefined && (service.previousSpecVersion?.index ?? 0) === specVersion;

/** The routes that answered under the last successful release, so that one broken release does not excuse the next. */
function inherited(
  service: Service,
  [newest]: readonly Release[],
  now: readonly AnsweredRoute[],
  nowMs: number,
): AnsweredRoute[] {
  if (newest === undefined || newest.outcome === 'succeeded') return [];
  const isRecent = nowMs - millisOf(newest.time) <= REPEAT_MS;
  const isReturning = service.updateStatus?.state === UpdateStatusUpdateState.ROLLBACK_STARTED;
  const mayReturnTo = (route: AnsweredRoute): boolean =>
    isReturning
      ? route.specVersion === (service.specVersion?.index ?? 0)
      : isPrevious(service, route);
  return newest.answered.flatMap((each) => {
    if (each.serviceId !== service.id) return [];
    if (isRecent && mayReturnTo(each)) return { ...each, earlier: true };
    const answersNow = now.some(({ route }) => route === each.route);
    return answersNow ? [] : { ...each, earlier: true, specVersion: 0 };
  });
}

/** Undefined if no entry node is up, or none answers. */
async function answeredNow(
  { edge }: Cluster,
  service: Service,
): Promise<AnsweredRoute[] | undefined> {
  const { id: serviceId, specVersion } = service;
  try {
    const { checks } = await edge.ListRouteChecks({ serviceId });
    if (checks.length === 0) return undefined;
    return checks
      .filter(({ status }) => status < 500)
      .map(({ route }) => ({
        serviceId,
        specVersion: specVersion?.index ?? 0,
        route,
        earlier: false,
      }));
  } catch (error) {
    if (isGone(error)) throw error;
    if (hasCode(error, Code.FAILED_PRECONDITION)) return undefined;
    if (!NO_BASELINE.some((code) => hasCode(error, code))) throw error;
    // The check after the change still warns of a 5xx.
    return [];
  }
}

/** Call this before the change is stored, and pass the result on to `followRollout`. */
export async function withRouteBaselines<T extends { readonly id: string }>(
  cluster: Cluster,
  targets: readonly T[],
  { isRollback = false, releases = [] }: BaselineOptions = {},
): Promise<(T & { readonly baseline?: RouteBaseline })[]> {
  const { control, clock } = cluster;
  const ids = new Set(targets.map(({ id }) => id));
  const routed = (await control.ListServices({})).services.filter(
    ({ id, spec }) => ids.has(id) && awaitedPorts(spec.annotations.labels).length > 0,
  );
  if (routed.length === 0) return [...targets];
  // A check of a service without tasks would wait for one.
  const { statuses } = await control.ListServiceStatuses({ services: routed.map(({ id }) => id) });
  const running = new Set(
    statuses.flatMap((each) => (each.runningTasks > 0 ? each.serviceId : [])),
  );
  const found = routed.map(async (service) => {
    const now = running.has(service.id) ? await answeredNow(cluster, service) : [];
    const answered = [...(now ?? []), ...inherited(service, releases, now ?? [], clock.nowMs())];
    return [service.id, { answered, isUnknown: now === undefined }] as const;
  });
  const byService = new Map(await Promise.all(found));
  return targets.map((target) => {
    const seen = byService.get(target.id);
    return seen !== undefined && (seen.isUnknown || seen.answered.length > 0)
      ? { ...target, baseline: { ...seen, isRollback, sinceMs: clock.nowMs() } }
      : target;
  });
}
