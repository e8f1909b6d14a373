/** The subnets that nodes' hosts are on, which automatic subnets avoid (rule AL32). */
import { NEW_CLUSTER_POOL } from '../../../../shared/model/networks/address-pools.ts';
import { formatSubnet, parseSubnet } from '../../../../shared/model/addresses.ts';
import { FACTS, factsOf } from '../../../../shared/model/nodes/facts.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';

/** A cloud host has no routes to the other subnets of its VPC, which is usually a /16. */
const VPC_PREFIX = 16;

/** Assumed for the LAN of a node's address, since Docker Engines report no networks. */
const LAN_PREFIX = 24;

/** @param pools the cluster's. In pools that the user chose, no VPC is assumed */
export function hostSubnets(nodes: Iterable<Node>, pools: readonly string[]): readonly string[] {
  const texts = new Set<string>();
  for (const node of nodes) {
    for (const subnet of factsOf(node, FACTS.hostNetwork)) texts.add(subnet);
    const octets = /^\d+\.\d+\.\d+\./.exec(node.status.addr)?.[0];
    if (octets !== undefined) texts.add(`${octets}0/${LAN_PREFIX}`);
  }
  if (pools.length === 0 || pools.join() === NEW_CLUSTER_POOL) {
    for (const text of texts) {
      const octets = /^10\.\d+\./.exec(text)?.[0];
      if (octets !== undefined) texts.add(`${octets}0.0/${VPC_PREFIX}`);
    }
  }
  return [...texts].flatMap((text) => parseSubnet(text) ?? []).map(formatSubnet);
}
