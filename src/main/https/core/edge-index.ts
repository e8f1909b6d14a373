/** The backends of the routes, as the nodes' proxies receive them. Pure. */
import { companionAddress, engineAddress, meshAddress } from '../../../shared/model/engines.ts';
import { ANY_ROUTE } from '../../../shared/model/http-routes.ts';
import { isGivenUp } from '../../../shared/model/node-status.ts';
import { routedPorts } from '../../../shared/model/routed-ports.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type {
  EdgeBackends,
  EdgeNode,
  EdgeService,
  EdgeTasks,
} from '../../../shared/wire/gen/edge.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { PortConfigProtocol, NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../store/view.ts';
import { routePorts } from '../../../shared/model/port-options.ts';
import { routeAuthTargets } from '../../../shared/model/route-access.ts';
import { getsTraffic, trafficClass } from '../../../shared/model/task-condition.ts';
import { oldPortsOf } from './old-ports.ts';

/** In a fixed order, so that the same state makes the same message. */
export const routedServices = (view: View): readonly Service[] =>
  view.services.find('route', ANY_ROUTE).toSorted((a, b) => (a.id < b.id ? -1 : 1));

/** The routed services, and those that authenticate their requests. */
export function edgeServices(routed: readonly Service[], view: View): EdgeService[] {
  const ports = new Map(
    routed.map((service) => [service, new Set(routedPorts(service.spec.annotations.labels))]),
  );
  for (const { service: name, port } of routed.flatMap(({ spec }) => routeAuthTargets(spec))) {
    const service = name === undefined ? undefined : view.services.byName(name);
    if (service !== undefined) ports.getOrInsert(service, new Set()).add(port);
  }
  return Array.from(ports, ([service, targets]) => edgeService(service, [...targets]));
}

/** Without tasks. An engine cannot be reached through a port with the PROXY protocol or its own address. */
function edgeService(service: Service, targets: readonly number[]): EdgeService {
  const { name } = service.spec.annotations;
  const published = routePorts(service).filter(
    ({ protocol, proxyProtocol, address }) =>
      protocol === PortConfigProtocol.TCP && !proxyProtocol && address === '',
  );
  const ports = targets.map((target) => ({
    target,
    published: published.find((port) => port.target === target)?.published ?? 0,
  }));
  return {
    id: service.id,
    name,
    stack: stackOf(service) ?? '',
    ports,
    tasks: [],
    isStopping: false,
    oldPorts: [],
  };
}

function countByNode(rows: readonly TaskRow[]): EdgeTasks[] {
  const counts = new Map<string, number>();
  for (const { nodeId } of rows) counts.set(nodeId, (counts.get(nodeId) ?? 0) + 1);
  return [...counts].map(([nodeId, count]) => ({ nodeId, count }));
}

/** Without a healthy task, those that are being replaced count, if their nodes drain them (EDG60). */
function withTasks(service: EdgeService, view: View): EdgeService {
  const rows = view.tasks.byService(service.id);
  const healthy = countByNode(rows.filter((row) => getsTraffic(row, view)));
  if (healthy.length > 0) return { ...service, tasks: healthy };
  const stopping = rows.filter((row) => trafficClass(row) === 'stopping');
  const tasks = countByNode(stopping).filter(({ nodeId }) => {
    const node = view.nodes.get(nodeId);
    return node?.status.state === NodeStatusState.READY && meshAddress(node) !== undefined;
  });
  return { ...service, tasks, isStopping: tasks.length > 0 };
}

export function edgeBackends(
  routed: readonly EdgeService[],
  companionPorts: ReadonlyMap<string, number>,
  view: View,
): EdgeBackends {
  const services = routed.map((service) => ({
    ...withTasks(service, view),
    oldPorts: oldPortsOf(service.id, view),
  }));
  const nodeIds = new Set(services.flatMap(({ tasks }) => tasks.map(({ nodeId }) => nodeId)));
  const nodes = [...nodeIds].flatMap((id): EdgeNode | [] => {
    const node = view.nodes.get(id);
    if (node === undefined || isGivenUp(node)) return [];
    const peer = meshAddress(node) ?? companionAddress(node, companionPorts.get(id) ?? 0);
    return { id, peer, engine: engineAddress(node) ?? '' };
  });
  return { services, nodes };
}
