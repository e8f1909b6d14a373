/** Finds the services that have ended permanently although the stack needs them. A deploy starts them again, as Compose does (MNG9). */
import { hasComposeDefaults } from '../../model/compose-defaults.ts';
import { needsOf } from '../../model/depends-on.ts';
import { awaitedJobs } from '../../model/releases.ts';
import { isServer } from '../../model/servers.ts';
import { millisOf } from '../../model/time.ts';
import { BRIEF } from '../../rpc/brief.ts';
import type { Service, Task } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../wire/gen/types.ts';
import type { Control } from '../cluster.ts';

const { ANY, NONE } = RestartPolicyRestartCondition;

/** The states in which the service's last task is not replaced, and leaves the stack incomplete. */
function finalStates(spec: ServiceSpec, isNeeded: boolean): readonly TaskState[] {
  const { condition = ANY, maxAttempts = 0 } = spec.task.restart ?? {};
  const givesUp = condition === NONE || maxAttempts > 0;
  return [
    ...(givesUp && (isNeeded || isServer(spec)) ? [TaskState.FAILED] : []),
    ...(condition !== ANY && isServer(spec) ? [TaskState.COMPLETE] : []),
  ];
}

function hasEndedIn(tasks: readonly Task[], states: readonly TaskState[]): boolean {
  const [last] = tasks.toSorted((a, b) => millisOf(b.meta.createdAt) - millisOf(a.meta.createdAt));
  const isOver = tasks.every(({ status }) => status.state >= TaskState.COMPLETE);
  return isOver && last !== undefined && states.includes(last.status.state);
}

/** Their IDs. Awaited jobs have their own rule (RLS9). */
export async function readEndedServices(
  control: Control,
  stored: readonly Service[],
  desired: readonly ServiceSpec[],
): Promise<readonly string[]> {
  const awaited = new Set(desired.flatMap(awaitedJobs));
  const needs = desired.flatMap(({ annotations }) => needsOf(annotations.labels));
  const needed = new Set(needs.map(({ name }) => name));
  const candidates = stored.flatMap(({ id, spec }) => {
    const { annotations, mode } = spec;
    const mayRun = mode?.case === 'replicated' && mode.value.replicas > 0n;
    if (!mayRun || !hasComposeDefaults(annotations) || awaited.has(annotations.name)) return [];
    const states = finalStates(spec, needed.has(annotations.name));
    return states.length === 0 ? [] : { id, states };
  });
  if (candidates.length === 0) return [];
  const { statuses } = await control.ListServiceStatuses({
    services: candidates.map(({ id }) => id),
  });
  const serviceIds = statuses.flatMap((each) => (each.runningTasks === 0 ? each.serviceId : []));
  if (serviceIds.length === 0) return [];
  const { tasks } = await control.ListTasks({ filters: { serviceIds } }, { metadata: BRIEF });
  const byService = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  return candidates.flatMap(({ id, states }) =>
    hasEndedIn(byService.get(id) ?? [], states) ? id : [],
  );
}
