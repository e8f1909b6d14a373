/**
 * A completed job does not run again after a restore, so the services that depend on it also wait
 * for the job's own dependencies (BAK64).
 */
import { isRestore } from '../../../../shared/model/backups/volume-rewinds.ts';
import { type Need, needsOf } from '../../../../shared/model/depends-on.ts';
import { isStopped } from '../../../../shared/model/stopped.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { View } from '../../../cluster/store/view.ts';
import { volumesOf } from '../../../workloads/volumes/restored-data.ts';

/**
 * For this long after a restore, a service that waits for a job also waits for that job's own
 * dependencies. The time is limited so that such an indirect dependency cannot block the service
 * during normal operation.
 */
const RECOVERY_MS = 10 * 60_000;

/** The long-running services that the jobs in `needs` depend on, directly or through other jobs. */
export function needsBehindJobs(view: View, needs: readonly Need[]): readonly Need[] {
  const found = new Map(needs.map((need) => [need.name, need]));
  for (const { name, condition } of found.values()) {
    const job = condition === 'completed' ? view.services.byName(name) : undefined;
    for (const need of needsOf(job?.spec.annotations.labels ?? {}))
      if (!found.has(need.name)) found.set(need.name, need);
  }
  return [...found.values()].filter(
    (need) => need.condition !== 'completed' && !needs.includes(need),
  );
}

export const startsOnRestoredData = (view: View, service: Service, nowMs: number): boolean =>
  !isStopped(service.spec) &&
  volumesOf(view, [service]).some(
    ({ value: { operation, rewinds } }) =>
      isRestore(operation) || rewinds.some(({ at }) => nowMs - millisOf(at) < RECOVERY_MS),
  );
