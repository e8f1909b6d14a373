/** The services that routes lead to, as the nodes' proxies receive them. Pure. */
import { ANY_ROUTE } from '../../../../shared/model/routes/http-routes.ts';
import { routedPorts } from '../../../../shared/model/routes/routed-ports.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { EdgeService } from '../../../../shared/wire/gen/edge.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { PortConfigProtocol } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import { routePorts } from '../../../../shared/model/networks/port-options.ts';
import { routeAuthTargets } from '../../../../shared/model/routes/route-access.ts';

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
