/** What served before a server was taken out, and whether it does so again (PAT5, PAT6). Pure. */
import { keptText } from '../../rollout/replacements.ts';
import { nodeName } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isJob } from '../../../../shared/model/checks/service-checks.ts';
import { isFailoverReady } from '../../../../shared/model/data/volume-failover.ts';
import { volumeTitle } from '../../../../shared/model/data/volume-titles.ts';
import { hasFailed, isReady, isWantedReplica } from '../../../../shared/model/states.ts';
import { firstAwaited } from '../../../../shared/model/tasks/task-cause.ts';
import { isNodeOrEngineDown } from '../../../../shared/model/tasks/task-condition.ts';
import type { Node, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceCondition } from '../../../../shared/wire/gen/problems.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../../shared/wire/gen/types.ts';
import { type Port, whyNotServing } from '../readiness.ts';
import { startsFirst } from '../../../../shared/model/services/routed-updates.ts';
import { type State, tasksOn } from './state.ts';

/** A replacement that has failed this often is not waited for. */
const FAILURES_MAX = 3;

type Served = {
  readonly id: string;
  readonly ready: number;
  /** None of its routes and ports failed. */
  readonly answers: boolean;
};

export type Baseline = {
  readonly nodeIds: readonly string[];
  readonly ports: readonly Port[];
  readonly services: readonly Served[];
  /** The volumes that were ready for an automatic failover. */
  readonly volumeIds: readonly string[];
  /** The number of addresses of each managed DNS name. */
  readonly records: readonly { readonly host: string; readonly count: number }[];
};

/** Whether a task that is stopped gets a replacement. */
export const isRestarted = ({ spec }: Service): boolean =>
  !isJob(spec) && spec.task.restart?.condition !== RestartPolicyRestartCondition.NONE;

const failingEndpoint = ({ endpoints }: ServiceCondition) =>
  endpoints.find(({ state }) => state === 'fails');

export function baselineOf(state: State): Baseline {
  const restarted = new Set(state.services.filter(isRestarted).map(({ id }) => id));
  return {
    nodeIds: state.nodes
      .filter((node) => isReady(node) && !isNodeOrEngineDown(node))
      .map(({ id }) => id),
    ports: state.ports.map(({ nodeId, port, kind }) => ({ nodeId, port, kind })),
    services: state.conditions
      .filter(({ serviceId, ready }) => ready > 0 && restarted.has(serviceId))
      .map((each) => ({
        id: each.serviceId,
        ready: each.ready,
        answers: failingEndpoint(each) === undefined,
      })),
    volumeIds: state.volumes.flatMap(({ id, record }) =>
      record !== undefined && isFailoverReady(record) ? id : [],
    ),
    records: state.dnsHosts
      .filter(({ status }) => status === 'ok')
      .map(({ host, addresses }) => ({ host, count: addresses.length })),
  };
}

type Expected = { readonly before: Served; readonly now: ServiceCondition };

/** A service that has been removed or stopped since is not waited for. */
export function expectedOf({ services }: Baseline, { conditions }: State): readonly Expected[] {
  const byId = new Map(conditions.map((each) => [each.serviceId, each]));
  return services.flatMap((before) => {
    const now = byId.get(before.id);
    return now === undefined || now.state === 'idle' ? [] : { before, now };
  });
}

/** @param waiting the tasks that cannot run for now, and are not waited for */
function whyShort({ before, now }: Expected, waiting = 0): string | undefined {
  const wanted = Math.min(before.ready, now.wanted);
  if (now.ready + waiting >= wanted) return undefined;
  const cause = now.causes[0]?.reason;
  return `service ${now.name} has ${now.ready} of ${wanted} tasks ready${cause ? `: ${cause}` : ''}`;
}

function whyUnanswered({ before, now }: Expected): string | undefined {
  const failing = before.answers ? failingEndpoint(now) : undefined;
  return failing && `service ${now.name} fails at ${failing.name}: ${failing.reason}`;
}

export const whyServicesWorse = (baseline: Baseline, state: State): string | undefined =>
  expectedOf(baseline, state)
    .map((each) => whyShort(each) ?? whyUnanswered(each))
    .find(Boolean);

/** A global service wants no task on a drained node, but may have had no other. */
const whyLacking = ({ before, now }: Expected): string | undefined =>
  whyShort({ before, now: { ...now, wanted: now.wanted || 1 } });

/** Names a service that has lost tasks. */
export const whyMissed = (baseline: Baseline, state: State): string | undefined =>
  expectedOf(baseline, state).map(whyLacking).find(Boolean);

/** The names of all those services. */
export const missedServices = (baseline: Baseline, state: State): readonly string[] =>
  expectedOf(baseline, state)
    .flatMap((each) => (whyLacking(each) === undefined ? [] : each.now.name))
    .toSorted();

export function whyNodeWorse(
  ports: readonly Port[],
  state: State,
  { id }: Node,
): string | undefined {
  const node = state.nodes.find((each) => each.id === id);
  if (node === undefined) return undefined;
  const own = ports.filter(({ nodeId }) => nodeId === id);
  const outage = isNodeOrEngineDown(node)
    ? `the Docker Engine of node ${nodeName(node)} is down`
    : undefined;
  return whyNotServing(state, node, own) ?? outage;
}

/** A volume has no obstacle and no lease once its automatic failover is turned off. */
function whyUnprotected({ volumeIds }: Baseline, { volumes }: State): string | undefined {
  for (const volume of volumes.filter(({ id }) => volumeIds.includes(id))) {
    const { record } = volume;
    if (record === undefined || isFailoverReady(record)) continue;
    const cause = record.failoverObstacle?.error ?? (record.lease && 'its fence is not set yet');
    if (cause !== undefined)
      return `volume ${volumeTitle(volume)} is not ready for failover: ${cause}`;
  }
  return undefined;
}

function whyRecordsWorse({ records }: Baseline, { dnsHosts }: State): string | undefined {
  for (const { host, count } of records) {
    const now = dnsHosts.find((each) => each.host === host && each.status !== 'unused');
    if (now !== undefined && now.addresses.length < count)
      return `${host} has ${now.addresses.length} of ${count} DNS records`;
  }
  return undefined;
}

/** Undefined if the cluster is as good as before. @param skipped the IDs of nodes that need not serve */
export const whyWorse = (
  baseline: Baseline,
  state: State,
  skipped: readonly string[],
): string | undefined =>
  state.nodes
    .filter(({ id }) => baseline.nodeIds.includes(id) && !skipped.includes(id))
    .map((node) => whyNodeWorse(baseline.ports, state, node))
    .find(Boolean) ??
  whyServicesWorse(baseline, state) ??
  whyUnprotected(baseline, state) ??
  whyRecordsWorse(baseline, state);

const hasNoNode = (task: Task): boolean =>
  isWantedReplica(task) &&
  task.status.state < TaskState.ASSIGNED &&
  task.status.err !== '' &&
  firstAwaited(task.status) === undefined;

export type Drain = {
  readonly node: Node;
  readonly baseline: Baseline;
  /** The IDs of the tasks that had failed before it began. */
  readonly failedBefore: ReadonlySet<string>;
  /** The tasks that stay on the node because their replacements keep failing. */
  readonly kept: readonly Task[];
  /** Whether it still waits for replacements that may depend on a service that is down. */
  readonly isPatient: boolean;
};

export type DrainObstacle = { readonly why: string; readonly isFinal: boolean };

/**
 * Undefined once the node is empty, and each replacement that has a node serves. While a task waits for the node,
 * the others of its stack may be unable to start, and waiting for them would only prolong the outage.
 */
export function drainObstacle(drain: Drain, state: State): DrainObstacle | undefined {
  const byService = Map.groupBy(state.tasks, ({ serviceId }) => serviceId);
  const tasksOf = ({ serviceId }: ServiceCondition) => byService.get(serviceId) ?? [];
  const stalled = new Set(
    state.conditions.flatMap((each) => (tasksOf(each).some(hasNoNode) && each.stack) || []),
  );
  const isExcused = (now: ServiceCondition): boolean =>
    stalled.has(now.stack) &&
    (!drain.isPatient ||
      tasksOf(now).some(
        (task) => isWantedReplica(task) && firstAwaited(task.status) !== undefined,
      ));
  const excused = new Set(state.conditions.filter(isExcused).map(({ serviceId }) => serviceId));

  const obstacles = expectedOf(drain.baseline, state).flatMap(({ before, now }) => {
    const why = whyShort({ before, now }, tasksOf(now).filter(hasNoNode).length);
    if (why === undefined || excused.has(now.serviceId)) return [];
    const failed = tasksOf(now).filter(
      (task) => hasFailed(task) && !drain.failedBefore.has(task.id),
    );
    return { why, isFinal: failed.length >= FAILURES_MAX && !stalled.has(now.stack) };
  });
  // Such a task serves until its replacement does, and has no data to lose in the reboot.
  const mayStay = new Set(
    state.services.flatMap(({ id, spec }) => (excused.has(id) && startsFirst(spec) ? id : [])),
  );
  for (const task of drain.kept)
    if (!mayStay.has(task.serviceId))
      obstacles.push({ why: keptText(task), isFinal: !drain.isPatient });
  const left = tasksOn(state, drain.node).find(({ serviceId }) => !mayStay.has(serviceId));
  if (left !== undefined) {
    const why = `a task of service ${left.serviceAnnotations.name} has not stopped`;
    obstacles.push({ why, isFinal: false });
  }
  return obstacles.find(({ isFinal }) => isFinal) ?? obstacles[0];
}
