/** Routed tasks that the proxy cannot reach, because they run on a Docker Engine without a companion (EDG14). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { listCompanions } from '../../../shared/client/nodes/companions.ts';
import { nodeNames } from '../../../shared/client/diagnosis/diagnosis.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { routedPorts } from '../../../shared/model/routes/routed-ports.ts';
import type { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';

const needsCompanion = ({ spec }: Service): boolean =>
  routedPorts(spec.annotations.labels).some(
    (port) => spec.endpoint?.ports.some(({ targetPort }) => targetPort === port) !== true,
  );

/** @param engines those without a companion */
export function engineWarnings(
  services: readonly Service[],
  tasks: readonly Task[],
  engines: readonly Node[],
): string[] {
  return services.filter(needsCompanion).flatMap(({ id, spec }) => {
    const nodeIds = new Set(
      tasks.filter(({ serviceId }) => serviceId === id).map(({ nodeId }) => nodeId),
    );
    const used = engines.filter((node) => nodeIds.has(node.id));
    if (used.length === 0) return [];
    return `Warning: routes cannot reach the tasks of ${spec.annotations.name} on ${nodeNames(used)}: a Docker Engine needs the companion. Install it with "skein node equip", or publish the port`;
  });
}

export async function unreachableTaskWarnings(
  cluster: Cluster,
  services: readonly Service[],
): Promise<string[]> {
  const serviceIds = services.filter(needsCompanion).map(({ id }) => id);
  if (serviceIds.length === 0) return [];
  const { nodes } = await cluster.control.ListNodes({});
  const companions = await listCompanions(cluster, nodes);
  const engines = nodes.filter((node) => isEngineNode(node) && !companions.has(node.id));
  if (engines.length === 0) return [];
  const filters = { serviceIds, desiredStates: [TaskState.RUNNING] };
  return engineWarnings(services, (await cluster.control.ListTasks({ filters })).tasks, engines);
}
