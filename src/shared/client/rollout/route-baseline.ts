/** Which routes must answer after a change: those that do just before it, or did in the last successful release (EDG64). */
import { awaitedPorts } from '../../model/readiness.ts';
import { millisOf } from '../../model/time.ts';
import { Code, hasCode } from '../../rpc/errors.ts';
import { stackOf } from '../../stack/labels.ts';
import type { RouteCheck } from '../../wire/gen/edge.ts';
import type { Service } from '../../wire/gen/objects.ts';
import type { AnsweredRoute, Release } from '../../wire/gen/releases.ts';
import { UpdateStatusUpdateState } from '../../wire/gen/types.ts';
import type { Cluster } from '../cluster.ts';
import { listReleases, stoppedBeforeSwitch } from '../releases.ts';
import { isGone } from '../outage.ts';

/** For how long a repeated command may roll back what an earlier one has changed. */
const REPEAT_MS = 3_600_000;

/** For a route that no rollback is known to repair. 0 is the version of a service's first spec. */
const NO_VERSION = Number.MAX_SAFE_INTEGER;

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
  /** For a deploy, which may continue an unfinished release: the stack's releases, the newest first. */
  readonly releases?: readonly Release[];
};

/** Whether this is the version that a rollback of the service would restore. */
export const isPrevious = (service: Service, { specVersion }: AnsweredRoute): boolean =>
  service.previousSpec !== undefined && (service.previousSpecVersion?.index ?? 0) === specVersion;

/** The routes that answered before an unsuccessful newest release, so that one broken release does not excuse the next. */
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
    return answersNow ? [] : { ...each, earlier: true, specVersion: NO_VERSION };
  });
}

function ofLastSuccess({ id }: Service, releases: readonly Release[]): AnsweredRoute[] {
  const { answered = [] } = releases.find(({ outcome }) => outcome === 'succeeded') ?? {};
  return answered
    .filter(({ serviceId }) => serviceId === id)
    .map((each) => ({ ...each, specVersion: NO_VERSION, earlier: true }));
}

/**
 * Whether a route that answered earlier shows the application's maintenance page (EDG101). A 503 counts as one unless
 * an unsuccessful release that still runs may have caused it. A stopped service's route is as it was recorded.
 */
function isClosed(
  { serviceId, route, closed }: AnsweredRoute,
  releases: readonly Release[],
  checks: readonly RouteCheck[],
): boolean {
  const check = checks.find((each) => each.route === route);
  if (check === undefined) return closed;
  if (check.status !== 503 || check.error !== '') return false;
  const success = releases.findIndex(({ outcome }) => outcome === 'succeeded');
  return !releases
    .slice(0, success < 0 ? undefined : success)
    .filter((release) => !release.undone && !stoppedBeforeSwitch(release))
    .flatMap(({ answered }) => answered)
    .some((each) => each.serviceId === serviceId && each.route === route && !each.closed);
}

/** Undefined if no entry node is up, or none answers. */
async function checkNow(
  { edge }: Cluster,
  serviceId: string,
): Promise<readonly RouteCheck[] | undefined> {
  try {
    const { checks } = await edge.ListRouteChecks({ serviceId });
    return checks.length === 0 ? undefined : checks;
  } catch (error) {
    if (isGone(error)) throw error;
    if (hasCode(error, Code.FAILED_PRECONDITION)) return undefined;
    if (!NO_BASELINE.some((code) => hasCode(error, code))) throw error;
    // The check after the change still warns of a 5xx.
    return [];
  }
}

type Target = {
  readonly id: string;
  /** Set in a plan for a service that does not change, whose route need only answer as it does now. */
  readonly acceptsRollback?: boolean;
  readonly baseline?: RouteBaseline;
};

/** `changeServices`, `apply` and a release call this before they store a change. A target keeps a baseline that it has. */
export async function withRouteBaselines<T extends Target>(
  cluster: Cluster,
  targets: readonly T[],
  { isRollback = false, releases }: BaselineOptions = {},
): Promise<(T & { readonly baseline?: RouteBaseline })[]> {
  const { control, clock } = cluster;
  const open = new Map(targets.flatMap((each) => (each.baseline ? [] : [[each.id, each]])));
  if (open.size === 0) return [...targets];
  const routed = (await control.ListServices({})).services.filter(
    ({ id, spec }) => open.has(id) && awaitedPorts(spec.annotations.labels).length > 0,
  );
  if (routed.length === 0) return [...targets];
  // A check of a service without tasks would wait for one.
  const { statuses } = await control.ListServiceStatuses({ services: routed.map(({ id }) => id) });
  const running = new Set(
    statuses.flatMap((each) => (each.runningTasks > 0 ? each.serviceId : [])),
  );
  const found = routed.map(async (service) => {
    const { id: serviceId, specVersion: { index: specVersion = 0 } = {} } = service;
    const checks = running.has(serviceId) ? await checkNow(cluster, serviceId) : [];
    const now = (checks ?? [])
      .filter(({ status }) => status < 500)
      .map(({ route }) => ({ serviceId, specVersion, route, earlier: false, closed: false }));
    const known = [...now, ...inherited(service, releases ?? [], now, clock.nowMs())];
    const stack = stackOf(service);
    const isChanged = stack !== undefined && open.get(serviceId)?.acceptsRollback !== true;
    const history = releases ?? (isChanged ? await listReleases(cluster, stack) : []);
    for (const each of isChanged ? ofLastSuccess(service, history) : [])
      if (!known.some(({ route }) => route === each.route)) known.push(each);
    const answered = known.map((each) => ({
      ...each,
      closed: isClosed(each, history, checks ?? []),
    }));
    return [serviceId, { answered, isUnknown: checks === undefined }] as const;
  });
  const byService = new Map(await Promise.all(found));
  return targets.map((target) => {
    const seen = byService.get(target.id);
    return seen !== undefined && (seen.isUnknown || seen.answered.length > 0)
      ? { ...target, baseline: { ...seen, isRollback, sinceMs: clock.nowMs() } }
      : target;
  });
}
