/** The one definition of whether a service serves. Pure. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import {
  diagnosePorts,
  type PortMesh,
} from '../../../../shared/client/diagnosis/published-ports.ts';
import { coversHost, routeName, routesOf } from '../../../../shared/model/routes/http-routes.ts';
import type { ServiceState } from '../../../../shared/model/services/service-condition.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { ServiceCondition } from '../../../../shared/wire/gen/problems.ts';
import type { ProbeSummary } from '../../../../shared/wire/gen/routes.ts';
import { UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { Firewalls } from '../network/blocked-ports.ts';
import { closedPortsOf, tcpPortsOf } from '../closed-ports.ts';
import type { Found } from '../source.ts';
import { type Census, censusOf } from './census.ts';
import { type Check, fails, unchecked } from './check.ts';
import { type Cause, type Effect, effectOf, worstFirst } from './effects.ts';
import { type Endpoint, endpointsOf } from './endpoints.ts';
import type { Entrance } from './entrance.ts';

const { UPDATING, ROLLBACK_STARTED } = UpdateStatusUpdateState;

/** What the tracker and the nodes know, besides the store. */
export type Reports = {
  /** By service ID. */
  readonly problems: ReadonlyMap<string, readonly Found[]>;
  /** The problems whose name is a route's host: its certificate, or its maintenance page. */
  readonly hostProblems: readonly Found[];
  readonly probes: ReadonlyMap<string, readonly ProbeSummary[]>;
  readonly mesh: PortMesh;
  readonly firewalls: Firewalls;
  readonly entrance: Entrance;
  /** There is no leader, so the store may be out of date. */
  readonly isStale: boolean;
  readonly nowMs: number;
};

function problemsOf(
  { id, spec }: Service,
  { serving }: Census,
  { problems, hostProblems }: Reports,
): Cause[] {
  // A certificate is not the reason why no task serves.
  const routes = serving === 0 ? [] : routesOf(spec.annotations.labels);
  const ofHosts = hostProblems.filter(({ name }) =>
    routes.some(({ host }) => coversHost(name, host)),
  );
  // Neither is a firewall, which `wayCauses` judges by the current reports, or a port that is too open.
  const own = (problems.get(id) ?? []).filter(
    ({ code }) => code !== 'port-blocked' && code !== 'port-exposed',
  );
  return [...own, ...ofHosts].map((found) => ({ ...found, isProblem: true }));
}

/** The problem list has these only after their grace period. */
function pausedCauses({ spec }: Service, { impaired }: Census): Cause[] {
  if (impaired === 0) return [];
  const reason = `the container of ${impaired === 1 ? 'a task' : `${impaired} tasks`} is paused`;
  const command = skeinCommand('service', 'ps', '--no-trunc', spec.annotations.name);
  return [{ code: 'waiting', cause: 'task-waiting', reason, command, isProblem: false }];
}

function closedPortCauses(service: Service, probes: readonly ProbeSummary[]): Cause[] {
  const found = closedPortsOf(service, probes, ({ isStarting }) => !isStarting);
  if (found !== undefined) {
    const lasting = closedPortsOf(service, probes, ({ isLasting }) => isLasting);
    return [{ ...found, isProblem: lasting !== undefined }];
  }
  const starting = closedPortsOf(service, probes, () => true);
  return starting === undefined ? [] : [{ ...starting, isProblem: false, isOfStart: true }];
}

/** What keeps visitors from reaching the tasks at all. */
function wayCauses(service: Service, { mesh, entrance, firewalls }: Reports): Cause[] {
  const causes: Cause[] = [];
  const closed = routesOf(service.spec.annotations.labels).filter(
    (route) => entrance(route).state === 'fails',
  );
  if (closed[0] !== undefined) {
    causes.push({
      code: 'route-unreachable',
      cause: entrance(closed[0]).isOff === true ? 'listeners-off' : 'no-entry-node',
      reason: entrance(closed[0]).reason,
      command: skeinCommand('route', 'ls'),
      routes: closed.map(routeName),
      isProblem: false,
    });
  }
  if (
    tcpPortsOf(service).some((port) => mesh.problemOf(service, port) ?? mesh.gapOf(service, port))
  ) {
    const [found] = diagnosePorts(service, mesh);
    const [reason, command] = [found?.message ?? '', found?.command ?? ''];
    causes.push({ code: 'port-not-served', reason, command, isProblem: false });
  }
  const blocked = firewalls.findingOf(service);
  if (blocked !== undefined) causes.push({ ...blocked, isProblem: true });
  return causes;
}

function causesOf(service: Service, census: Census, reports: Reports): Cause[] {
  const problems = problemsOf(service, census, reports);
  const fresh = [
    ...pausedCauses(service, census),
    ...closedPortCauses(service, reports.probes.get(service.id) ?? []),
    ...(census.serving === 0 ? [] : wayCauses(service, reports)),
  ].filter(({ code }) => !problems.some((problem) => problem.code === code));
  return [...problems, ...fresh].toSorted(worstFirst);
}

const isFault = (effect: Effect): boolean => effect === 'degrades' || effect === 'fails-routes';

/** A published port that the program does not open may simply be unused, so that alone is no outage. */
const areAllOut = (endpoints: readonly Endpoint[]): boolean =>
  endpoints.every(({ state }) => state === 'fails') &&
  endpoints.some(({ kind, isClosed }) => kind === 'route' || isClosed !== true);

function stateOf(
  { updateStatus }: Service,
  census: Census,
  causes: readonly Cause[],
  endpoints: readonly Endpoint[],
): ServiceState {
  if (census.isIdle && census.wanted === 0) return 'idle';
  const effects = causes.map(effectOf);
  if (effects.some(isFault))
    return census.serving === 0 || areAllOut(endpoints) ? 'down' : 'degraded';
  if (census.isIdle) return 'idle';
  const isUpdating = updateStatus?.state === UPDATING || updateStatus?.state === ROLLBACK_STARTED;
  const isShort = census.serving < Math.max(1, census.due);
  if (isUpdating || isShort || effects.includes('changes')) return 'changing';
  return endpoints.every(({ state }) => state === 'answers') ? 'serving' : 'unknown';
}

function withoutTasks({ unknown }: Census, causes: readonly Cause[], isStale: boolean): Check {
  if (isStale) return unchecked('this manager has no contact with a leader');
  if (unknown > 0) return unchecked("the tasks' nodes are down");
  return (causes.map(effectOf).some(isFault) ? fails : unchecked)('no task serves');
}

export function serviceCondition(view: View, service: Service, reports: Reports): ServiceCondition {
  const { isStale, nowMs } = reports;
  const census = censusOf(service, view);
  const causes = causesOf(service, census, reports);
  const endpoints = endpointsOf(service, {
    ...reports,
    ready: isStale ? 0 : census.serving,
    withoutTasks: withoutTasks(census, causes, isStale),
    probes: reports.probes.get(service.id) ?? [],
    causes: isStale ? [] : causes,
  });
  const state = stateOf(service, census, causes, endpoints);
  return ServiceCondition.create({
    serviceId: service.id,
    name: service.spec.annotations.name,
    stack: stackOf(service),
    state: isStale && state !== 'idle' ? 'unknown' : state,
    ready: census.serving,
    wanted: census.wanted,
    endpoints: endpoints.map(({ atMs = nowMs, ...endpoint }) => ({
      ...endpoint,
      at: endpoint.state === 'unchecked' ? undefined : timestampOf(Math.round(atMs)),
    })),
    causes,
  });
}
