/** Reads what a plan needs to know about the runs of a stack's jobs. */
import { isJob } from '../../../model/checks/service-checks.ts';
import { isAbandoned } from '../../../model/services/job-runs.ts';
import { needsOf } from '../../../model/depends-on.ts';
import { awaitedJobs } from '../../../model/services/releases.ts';
import { scheduleOf } from '../../../model/services/schedule.ts';
import { Code, unless } from '../../../rpc/errors.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster, Control } from '../../cluster.ts';
import { Convergence, CONVERGENCE_DEFAULTS, isOneOff } from '../../rollout/convergence.ts';
import { observeServices } from '../../rollout/observe.ts';

/** `open` means that a task runs, or that another attempt follows. A restore has removed the changes of an `undone` run. */
export type LastRun = 'succeeded' | 'failed' | 'open' | 'undone';

/** Whether storing the service runs tasks that end. */
export const runsWhenStored = (service: Service): boolean =>
  (isJob(service.spec) || isOneOff(service)) && scheduleOf(service.spec) === undefined;

/** By ID, for those of the stored services that these specs await or whose run was abandoned. */
async function readLastRuns(
  control: Control,
  stored: readonly Service[],
  desired: readonly ServiceSpec[],
): Promise<Map<string, LastRun>> {
  const awaited = new Set([...desired, ...stored.map(({ spec }) => spec)].flatMap(awaitedJobs));
  const ids = stored
    .filter(
      (each) =>
        runsWhenStored(each) && (awaited.has(each.spec.annotations.name) || isAbandoned(each.spec)),
    )
    .map(({ id }) => id);
  const options = { acceptsRollback: true, awaitsCompletion: true };
  const runs = new Map<string, LastRun>();
  for await (const [id, seen] of observeServices(control, ids)) {
    if (seen === undefined) continue;
    const convergence = new Convergence({ ...CONVERGENCE_DEFAULTS, ...options, stableMs: 0 });
    const { outcome } = convergence.observe(seen, 0);
    runs.set(id, outcome === 'converged' ? 'succeeded' : outcome === 'waiting' ? 'open' : 'failed');
  }
  return runs;
}

export async function readJobs(
  { control, releases }: Cluster,
  stack: string,
  stored: readonly Service[],
  desired: readonly ServiceSpec[],
): Promise<{ readonly lastRuns: ReadonlyMap<string, LastRun>; readonly idle: readonly string[] }> {
  const lastRuns = await readLastRuns(control, stored, desired);
  const succeeded = stored.filter(({ id }) => lastRuns.get(id) === 'succeeded');
  if (succeeded.length > 0) {
    const undone = await unless(Code.UNIMPLEMENTED, releases.ListUndoneJobs({ stack }));
    for (const { id, spec } of succeeded)
      if (undone?.names.includes(spec.annotations.name)) lastRuns.set(id, 'undone');
  }
  const names = new Set(stored.map(({ spec }) => spec.annotations.name));
  const waits = (spec: ServiceSpec): boolean =>
    awaitedJobs(spec).length > 0 ||
    needsOf(spec.annotations.labels).some(({ name }) => !names.has(name));
  if (stored.length === 0 || !desired.some(waits)) return { lastRuns, idle: [] };
  const { statuses } = await control.ListServiceStatuses({ services: stored.map(({ id }) => id) });
  const idle = statuses.flatMap((each) => (each.runningTasks === 0 ? each.serviceId : []));
  return { lastRuns, idle };
}
