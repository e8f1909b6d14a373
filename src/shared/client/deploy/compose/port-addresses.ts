/** Gives each published port the address that it has under Compose, or refuses the deploy (MNG33, MNG34). */
import { parseAddress } from '../../../model/addresses.ts';
import { ALL_ADDRESSES, defaultAddresses } from '../../../model/networks/default-address.ts';
import {
  ALL_IPV4,
  portLabel,
  portOptionsOf,
  portOptionsText,
} from '../../../model/networks/port-options.ts';
import { portText } from '../../../spec/syntax/ports.ts';
import type { PortRanges } from '../../../stack/cluster-file.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { PortConfig } from '../../../wire/gen/types.ts';
import type { Draft } from '../draft.ts';

const isIn = ({ publishedPort }: PortConfig, ranges: PortRanges = []): boolean =>
  ranges.some(([first, last]) => publishedPort >= first && publishedPort <= last);

function obstacleOf(port: PortConfig, addresses: readonly string[]): string | undefined {
  const [address = ''] = addresses;
  const fix = `write the address in the port, as in "127.0.0.1:${port.publishedPort || 8080}:${port.targetPort}"`;
  if (addresses.length > 1)
    return `its networks or Docker Engines differ in host_binding_ipv4 (${addresses.join(', ')}); ${fix}`;
  if (address === '::')
    return 'the address :: means IPv6 alone, which is not supported; name one IPv6 address, or list the port with both 0.0.0.0 and [::]';
  if (parseAddress(address) === undefined)
    return `host_binding_ipv4 is ${JSON.stringify(address)}, which is not an IP address`;
  if (port.publishedPort === 0)
    return `host_binding_ipv4 (${address}) needs a published port; ${fix}`;
  return undefined;
}

/** The address is a label of the service, so a change of an engine's default restarts no task. */
export function withPortAddresses(spec: ServiceSpec, draft: Draft): ServiceSpec {
  const { annotations, endpoint, task } = spec;
  const { desired, current } = draft;
  if (endpoint === undefined || endpoint.ports.length === 0) return spec;
  const { ipv4Ports, ipv6Ports } = desired.composeOnly?.[annotations.name] ?? {};
  const known = [...desired.networks, ...current.networks.map((network) => network.spec)];
  const networks = task.networks.flatMap(
    ({ target }) => known.find((network) => network.annotations.name === target) ?? [],
  );
  const labels = { ...annotations.labels };
  for (const port of endpoint.ports) {
    const options = portOptionsOf(annotations.labels, port);
    if (options.address !== '') continue;
    const defaults = defaultAddresses(port, networks, current.nodes);
    const written = [
      isIn(port, ipv4Ports) ? ALL_IPV4 : [],
      isIn(port, ipv6Ports) ? '::' : [],
    ].flat();
    if (written.length === 2) {
      if (defaults.length > 0)
        labels[portLabel(port)] = `${ALL_ADDRESSES} ${portOptionsText(options)}`.trim();
      continue;
    }
    const addresses = written.length > 0 ? written : defaults;
    const [address] = addresses;
    if (address === undefined) continue;
    const obstacle = obstacleOf(port, addresses);
    const subject = { kind: 'service', name: annotations.name } as const;
    if (obstacle === undefined) labels[portLabel(port)] = portOptionsText({ ...options, address });
    else draft.refuse('invalid', subject, `cannot publish ${portText(port)}: ${obstacle}`);
  }
  return { ...spec, annotations: { ...annotations, labels } };
}
