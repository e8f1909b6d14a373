/** Adds to a release's plan which routes answer before it is applied (EDG64). */
import type { Cluster } from '../cluster.ts';
import { withRouteBaselines } from '../route-baseline.ts';
import type { StackLock } from './lock.ts';
import { listReleases } from './releases.ts';
import { resuming } from './resume.ts';
import type { Plan } from './steps.ts';

export async function withBaseline<T extends { readonly plan: Plan; readonly restores?: number }>(
  cluster: Cluster,
  lock: StackLock,
  options: T,
): Promise<T> {
  const { plan, restores = 0 } = options;
  const take = async (): Promise<Plan['services']> =>
    withRouteBaselines(cluster, plan.services, {
      isRollback: restores > 0,
      releases: await listReleases(cluster, lock.stack),
    });
  return { ...options, plan: { ...plan, services: await resuming(cluster, take, lock) } };
}
