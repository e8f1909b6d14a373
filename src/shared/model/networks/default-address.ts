/** The address that Docker Compose gives a published port without one (MNG34). */
import type { Node } from '../../wire/gen/objects.ts';
import type { NetworkSpec } from '../../wire/gen/specs.ts';
import { type PortConfig, PortConfigPublishMode } from '../../wire/gen/types.ts';
import { ALL_IPV4 } from './port-options.ts';
import { factOf, FACTS } from '../nodes/facts.ts';

/** Despite its name, it may be an IPv6 address. `0.0.0.0` means all addresses, and `::` all of IPv6. */
export const HOST_BINDING = 'com.docker.network.bridge.host_binding_ipv4';

/** A word in a port's label: the file names both wildcards, so no default address applies. */
export const ALL_ADDRESSES = 'all-addresses';

/** Empty if no network or engine restricts the port. Several addresses mean that they disagree. */
export function defaultAddresses(
  { publishMode }: PortConfig,
  networks: readonly NetworkSpec[],
  nodes: readonly Node[],
): readonly string[] {
  const described = nodes.filter(({ description }) => description?.engine !== undefined);
  const addresses = networks.flatMap(({ annotations: { name }, driverConfig, internal }) => {
    if (internal || name === 'host') return [];
    const own = driverConfig?.options[HOST_BINDING];
    if (own) return own;
    // The engine publishes such a port itself, with its default.
    if (publishMode === PortConfigPublishMode.HOST) return ALL_IPV4;
    const type = name === 'bridge' ? FACTS.bridgeBinding : FACTS.hostBinding;
    return described.map((node) => factOf(node, type) ?? ALL_IPV4);
  });
  return addresses.every((address) => address === ALL_IPV4) ? [] : [...new Set(addresses)];
}
