/** A route belongs to one service unless it has weights, and excludes the published ports 80 and 443 (CRT12). */
import { holderKey } from '../../../shared/model/checks/conflict-checks.ts';
import {
  changesRouting,
  PROXY_PORTS,
  routeConflictProblems,
  usesProxyPorts,
} from '../../../shared/model/checks/route-checks.ts';
import { ANY_ROUTE } from '../../../shared/model/routes/http-routes.ts';
import { refuseProblems } from '../../../shared/rpc/refusals.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { PortConfig, PortConfigPublishMode } from '../../../shared/wire/gen/types.ts';
import type { View } from '../../cluster/store/view.ts';

const PORT_KEYS = PROXY_PORTS.flatMap((publishedPort) =>
  [PortConfigPublishMode.INGRESS, PortConfigPublishMode.HOST].map((publishMode) =>
    holderKey(PortConfig.create({ publishedPort, publishMode })),
  ),
);

/** @param stored the service that the spec updates, if any */
export function refuseRouteConflicts(
  { services }: View,
  spec: ServiceSpec,
  stored?: Service,
): void {
  if (!usesProxyPorts(spec) || !changesRouting(spec, stored?.spec)) return;
  const others = [
    ...services.find('route', ANY_ROUTE),
    ...PORT_KEYS.flatMap((key) => services.find('port', key)),
  ]
    .filter(({ id }) => id !== stored?.id)
    .map((other) => other.spec);
  refuseProblems(routeConflictProblems(spec, others));
}
