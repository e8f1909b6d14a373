/** The subnets that nodes' hosts are on, which automatic subnets avoid (rule AL32). */
import { formatSubnet, parseSubnet } from '../../../shared/model/addresses.ts';
import { HOST_NETWORK_PLUGIN } from '../../../shared/model/host-networks.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';

/** Assumed for the LAN of a node's address, since Docker Engines and older nodes report no networks. */
const LAN_PREFIX = 24;

export function hostSubnets(nodes: Iterable<Node>): readonly string[] {
  const texts = new Set<string>();
  for (const { description, status } of nodes) {
    for (const { type, name } of description?.engine?.plugins ?? []) {
      if (type === HOST_NETWORK_PLUGIN) texts.add(name);
    }
    const octets = /^\d+\.\d+\.\d+\./.exec(status.addr)?.[0];
    if (octets !== undefined) texts.add(`${octets}0/${LAN_PREFIX}`);
  }
  return [...texts].flatMap((text) => parseSubnet(text) ?? []).map(formatSubnet);
}
