/** Where a plan's services lose the client's address (MNG31). */
import { keepsClientAddress } from '../../../model/networks/client-address.ts';
import { addressesOf, portOptionsOf } from '../../../model/networks/port-options.ts';
import { publicAddresses } from '../../../model/networks/public-addresses.ts';
import type { NetworkSpec, ServiceSpec } from '../../../wire/gen/specs.ts';
import { addressLoss, visitedPorts } from '../../client-address.ts';
import type { Draft } from '../draft.ts';

function networkOf({ current, desired, steps }: Draft, id: string): NetworkSpec | undefined {
  const created = steps.find((step) => 'id' in step && step.id === id);
  if (created === undefined) return current.networks.find((network) => network.id === id)?.spec;
  return desired.networks.find(({ annotations }) => annotations.name === created.name);
}

export const losesClientAddress = (spec: ServiceSpec, draft: Draft): boolean =>
  addressLoss(spec, draft.current.nodes, (id) => networkOf(draft, id)) !== undefined;

/** Containers have only IPv4 addresses, so no NAT can show them an IPv6 client. */
export function losesIpv6Address(spec: ServiceSpec, draft: Draft): boolean {
  const { annotations } = spec;
  if (!keepsClientAddress(annotations) || losesClientAddress(spec, draft)) return false;
  const listensOnIpv6 = visitedPorts(spec).some((port) => {
    const addresses = addressesOf(portOptionsOf(annotations.labels, port));
    return addresses.length === 0 || addresses.some((address) => address.includes(':'));
  });
  return listensOnIpv6 && draft.current.nodes.some((node) => publicAddresses(node).ipv6.length > 0);
}
