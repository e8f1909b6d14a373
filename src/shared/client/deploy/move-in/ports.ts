/** The ports of a host that new services need. */
import { PROXY_PORTS } from '../../../model/checks/route-checks.ts';
import { isWildcard, portAddresses, protocolWord } from '../../../model/networks/port-options.ts';
import { labelledRoutes } from '../../../model/routes/http-routes.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { ComposePort } from '../../../wire/gen/volumes.ts';

export function neededPorts(spec: ServiceSpec): readonly ComposePort[] {
  const routes = labelledRoutes(spec.annotations.labels);
  const hasTls = routes.some(({ tls }) => tls !== 'off');
  const ofRoutes = routes.length === 0 ? [] : PROXY_PORTS.slice(0, hasTls ? 2 : 1);
  return [
    ...ofRoutes.map((port) => ({ address: '', port, protocol: 'tcp' })),
    ...(spec.endpoint?.ports ?? []).flatMap((each) =>
      portAddresses({ spec }, each).map((address) => ({
        address,
        port: each.publishedPort,
        protocol: protocolWord(each.protocol),
      })),
    ),
  ];
}

export const collides = (a: ComposePort, b: ComposePort): boolean =>
  a.port === b.port &&
  a.protocol === b.protocol &&
  (a.address === b.address || isWildcard(a.address) || isWildcard(b.address));

export const portText = ({ port, protocol }: ComposePort): string =>
  protocol === 'tcp' ? `port ${port}` : `port ${port}/${protocol}`;
