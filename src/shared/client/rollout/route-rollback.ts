/** Applies the failure action `rollback` after a failed route check (EDG63, EDG65). */
import { replacesRunningTasks } from '../../model/services/dirty.ts';
import { routedPorts } from '../../model/routes/routed-ports.ts';
import { Code, hasCode, retryingConflicts } from '../../rpc/errors.ts';
import { failedPrecondition } from '../../rpc/refusals.ts';
import type { Service } from '../../wire/gen/objects.ts';
import type { Cluster } from '../cluster.ts';
import { unchecked } from '../service-writes.ts';

/** Whether the last change moved a route to another port, and replaced no task. */
export function hasMovedPort({ spec, previousSpec }: Service): boolean {
  if (previousSpec === undefined || replacesRunningTasks(previousSpec, spec)) return false;
  const before = routedPorts(previousSpec.annotations.labels);
  return (
    before.length > 0 && routedPorts(spec.annotations.labels).some((port) => !before.includes(port))
  );
}

/**
 * A Docker Engine as leader records this as a manual rollback.
 *
 * @param checked the service as it was checked. A later change of its spec is not rolled back.
 * @throws RpcError
 */
export function rollBack(
  cluster: Pick<Cluster, 'control' | 'operator'>,
  checked: Service,
  cause: string,
): Promise<void> {
  // The leader writes the service during its update.
  return retryingConflicts(async () => {
    const { service } = await cluster.control.GetService({ serviceId: checked.id });
    if (service === undefined || service.specVersion?.index !== checked.specVersion?.index)
      throw failedPrecondition('it has been changed in the meantime');
    const failed = { specVersion: checked.specVersion?.index ?? 0, cause };
    try {
      await cluster.operator.RollbackService({ serviceId: service.id, failed });
    } catch (error) {
      if (!hasCode(error, Code.UNIMPLEMENTED)) throw error;
      await unchecked.update(cluster, service, { spec: service.spec, rollback: true });
    }
  });
}
