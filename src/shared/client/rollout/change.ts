/**
 * The one way to change running services and learn whether that has worked (EDG64). It notes which routes must answer
 * before anything is stored, so that no command has a verdict of its own. A deploy does the same in `takeBaseline`.
 */
import type { Service } from '../../wire/gen/objects.ts';
import type { Cluster } from '../cluster.ts';
import { failuresIn, RolloutError } from './failures.ts';
import { followRollout, type RolloutOptions, type RolloutTarget } from './rollout.ts';
import { withRouteBaselines } from './route-baseline.ts';

export type ServicesChange = {
  /** `move` replaces tasks and keeps the spec, as a drain does. Only an update or a restart is ever undone. */
  readonly verb: 'update' | 'restart' | 'start' | 'scale' | 'rollback' | 'move';
  readonly serviceIds: readonly string[];
  /** Makes the change, and resolves with the services to wait for, as the manager has returned them. */
  readonly store: () => Promise<readonly Service[]>;
};

export type ChangeOptions = Pick<RolloutOptions, 'timeoutMs' | 'signal'> & {
  /** Runs `followRollout` with these arguments to show its events, and throws if a service has failed. */
  readonly follow?: (services: readonly RolloutTarget[], options: RolloutOptions) => Promise<void>;
};

/** @throws ClientError with a line for each service that is not ready, or whose route does not answer */
export async function changeServices(
  cluster: Cluster,
  change: ServicesChange,
  options: ChangeOptions = {},
): Promise<void> {
  const wait = await beginChange(cluster, change);
  await wait(options);
}

/** The first half of `changeServices`. Resolves with the second when the change is stored. */
export async function beginChange(
  cluster: Cluster,
  { verb, serviceIds, store }: ServicesChange,
): Promise<(options: ChangeOptions) => Promise<void>> {
  const isRollback = verb === 'rollback';
  const followsRun = verb === 'restart' || verb === 'start';
  const named = serviceIds.map((id) => ({ id }));
  const before = await withRouteBaselines(cluster, named, { isRollback });
  const services = (await store()).map(({ id, spec, updateStatus }) => ({
    ...before.find((each) => each.id === id),
    id,
    name: spec.annotations.name,
    // A change clears the status, so one that is left belongs to an earlier update.
    acceptsRollback: isRollback || verb === 'move' || (followsRun && updateStatus !== undefined),
    followsRun,
    isScaled: verb === 'scale',
  }));
  const rollsBackRoutes = verb === 'update' || verb === 'restart';
  return async ({ follow, ...limits }) => {
    const options = { ...limits, rechecks: true, rollsBackRoutes };
    if (follow !== undefined) return await follow(services, options);
    const failures = await failuresIn(followRollout(cluster, services, options), services);
    if (failures.length > 0) throw new RolloutError(failures);
  };
}
