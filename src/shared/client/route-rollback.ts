/** Undoes a wrong port in a route (EDG63). Such a change replaces no task, so the leader sees no failure. */
import { replacesRunningTasks } from '../model/dirty.ts';
import { routedPorts } from '../model/routed-ports.ts';
import { updateConfigOf } from '../model/routed-updates.ts';
import { RpcError } from '../rpc/errors.ts';
import type { Service } from '../wire/gen/objects.ts';
import { UpdateConfigFailureAction } from '../wire/gen/types.ts';
import type { Cluster } from './cluster.ts';
import type { Judgement } from './convergence.ts';
import { unchecked } from './service-writes.ts';

function wantsRollback({ spec, previousSpec }: Service): boolean {
  if (previousSpec === undefined || replacesRunningTasks(previousSpec, spec)) return false;
  const before = routedPorts(previousSpec.annotations.labels);
  return (
    updateConfigOf(spec, 'update')?.failureAction === UpdateConfigFailureAction.ROLLBACK &&
    before.length > 0 &&
    routedPorts(spec.annotations.labels).some((port) => !before.includes(port))
  );
}

/** @param service as it was checked. Its version protects a later change from the rollback. */
export async function rollBackRoutes(
  cluster: Pick<Cluster, 'control'>,
  service: Service,
  failed: Judgement,
): Promise<Judgement> {
  if (!wantsRollback(service)) return failed;
  try {
    await unchecked.update(cluster, service, { spec: service.spec, rollback: true });
    return { ...failed, outcome: 'rolled-back' };
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    return { ...failed, problem: `${failed.problem}; cannot roll it back: ${error.message}` };
  }
}
