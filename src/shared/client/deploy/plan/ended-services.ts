/** Finds the services that have ended permanently without finishing their work. A deploy starts them again, as Compose does (MNG9). */
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import {
  FINAL_FAILURE_LABEL,
  hasDefaultRestart,
  serverRunMs,
} from '../../../model/services/default-restart.ts';
import { isAbandoned } from '../../../model/services/job-runs.ts';
import { hasHealthCheck } from '../../../model/readiness.ts';
import { awaitedJobs } from '../../../model/services/releases.ts';
import { givesUp, runsToEnd } from '../../../model/services/run-outcome.ts';
import { isServer } from '../../../model/services/servers.ts';
import { millisOf } from '../../../model/time.ts';
import { BRIEF } from '../../../rpc/brief.ts';
import type { Service, Task } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { TaskState } from '../../../wire/gen/types.ts';
import type { Control } from '../../cluster.ts';

function hasEndedEarly(spec: ServiceSpec, tasks: readonly Task[]): boolean {
  const [last] = tasks.toSorted((a, b) => millisOf(b.meta.createdAt) - millisOf(a.meta.createdAt));
  if (last === undefined || tasks.some(({ status }) => status.state < TaskState.COMPLETE))
    return false;
  const { state, timestamp } = last.status;
  // A drain has stopped the task, which did not finish its work either.
  if (state === TaskState.SHUTDOWN || state === TaskState.ORPHANED) return givesUp(spec);
  if (state === TaskState.FAILED)
    return givesUp(spec) || FINAL_FAILURE_LABEL in last.annotations.labels;
  const ranMs = millisOf(timestamp) - millisOf(last.meta.createdAt);
  const ranLong = hasDefaultRestart(spec) && ranMs >= serverRunMs(hasHealthCheck(spec));
  return state === TaskState.COMPLETE && runsToEnd(spec) && (isServer(spec) || ranLong);
}

/** Their IDs. Awaited jobs have their own rule (RLS9). */
export async function readEndedServices(
  control: Control,
  stored: readonly Service[],
  desired: readonly ServiceSpec[],
): Promise<readonly string[]> {
  const awaited = new Set(desired.flatMap(awaitedJobs));
  const candidates = stored.filter(({ spec }) => {
    const { annotations, mode } = spec;
    const mayRun = mode?.case === 'replicated' && mode.value.replicas > 0n;
    if (!mayRun || !hasComposeDefaults(annotations) || awaited.has(annotations.name)) return false;
    return !isAbandoned(spec) && (runsToEnd(spec) || givesUp(spec));
  });
  if (candidates.length === 0) return [];
  const { statuses } = await control.ListServiceStatuses({
    services: candidates.map(({ id }) => id),
  });
  const serviceIds = statuses.flatMap((each) => (each.runningTasks === 0 ? each.serviceId : []));
  if (serviceIds.length === 0) return [];
  const { tasks } = await control.ListTasks({ filters: { serviceIds } }, { metadata: BRIEF });
  const byService = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  return candidates.flatMap(({ id, spec }) =>
    hasEndedEarly(spec, byService.get(id) ?? []) ? id : [],
  );
}
