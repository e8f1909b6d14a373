/** Reports Skein workers that run containers but serve no virtual IPs. */
import { nftablesErrorOf, servesVirtualIps } from '../../model/nodes/engines.ts';
import { isPredefined } from '../../model/networks/named-places.ts';
import { isUp } from '../../model/tasks/task-condition.ts';
import type { Node, Service } from '../../wire/gen/objects.ts';
import { EndpointSpecResolutionMode, NodeSpecAvailability } from '../../wire/gen/specs.ts';
import { NodeStatusState } from '../../wire/gen/types.ts';
import type { Control } from '../cluster.ts';
import { type Diagnosis, nodeNames, serviceObject, skeinCommand } from './diagnosis.ts';
import type { TaskRow } from '../lists.ts';
import { FACTS, hasFact } from '../../model/nodes/facts.ts';

const CAUSES_SHOWN = 3;

const lacksVirtualIps = (node: Node): boolean =>
  !servesVirtualIps(node) && hasFact(node, FACTS.runtime, 'docker');

function causeOf(node: Node): string {
  const error = nftablesErrorOf(node);
  if (error !== undefined) return error;
  return hasFact(node, FACTS.tunnel)
    ? 'this version of Skein does not report why, so upgrade it or read its log'
    : "Skein cannot manage the bridges of the node's Docker Engine";
}

function messageFor(nodes: readonly Node[]): string {
  const groups = [...Map.groupBy(nodes, causeOf)];
  const causes = groups
    .slice(0, CAUSES_SHOWN)
    .map(([cause, some]) => (groups.length === 1 ? cause : `${nodeNames(some)}: ${cause}`));
  return (
    `no virtual IPs on ${nodeNames(nodes)}: containers there resolve service names to task addresses, ` +
    `which change with each update; ${causes.join('; ')}`
  );
}

/** For a service with running tasks on such nodes: it is the client's node that serves a virtual IP. */
export function diagnoseVirtualIps(service: Service, rows: readonly TaskRow[]): Diagnosis[] {
  const nodes = rows
    .filter(({ task, node }) => task.serviceId === service.id && isUp(task, node))
    .filter(({ task }) =>
      task.networks.some((one) => one.network?.spec.ingress === false && !isPredefined(one)),
    )
    .flatMap(({ node }) => (node !== undefined && lacksVirtualIps(node) ? [node] : []));
  if (nodes.length === 0) return [];
  const [message, command] = [messageFor(nodes), skeinCommand('doctor')];
  return [{ code: 'no-virtual-ips', object: serviceObject(service), message, command }];
}

const asksForVirtualIp = ({ spec }: Service): boolean =>
  spec.endpoint?.mode !== EndpointSpecResolutionMode.DNSRR &&
  spec.task.networks.length + spec.networks.length > 0;

/** For services that were just deployed: the warning if such a node can get tasks, otherwise undefined. */
export async function virtualIpWarning(
  control: Pick<Control, 'ListNodes' | 'GetService'>,
  serviceIds: readonly string[],
): Promise<string | undefined> {
  const nodes = (await control.ListNodes({})).nodes.filter(
    (node) =>
      node.status.state === NodeStatusState.READY &&
      node.spec.availability === NodeSpecAvailability.ACTIVE &&
      lacksVirtualIps(node),
  );
  if (nodes.length === 0) return undefined;
  const found = await Promise.all(serviceIds.map((serviceId) => control.GetService({ serviceId })));
  const isAffected = found.some(
    ({ service }) => service !== undefined && asksForVirtualIp(service),
  );
  return isAffected ? messageFor(nodes) : undefined;
}
