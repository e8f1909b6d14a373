/** The addresses that may send to the tunnel and mesh ports. A source is a subnet in CIDR notation, or `any`. */
import type { Node } from '../../wire/gen/objects.ts';
import type { ClusterSpec } from '../../wire/gen/specs.ts';
import { formatSubnet, parseSubnet } from '../addresses.ts';
import { MESH_ALLOW_LABEL } from '../cluster-labels.ts';
import { tunnelAddress } from '../nodes/engines.ts';
import { FACTS, factsOf } from '../nodes/facts.ts';

export const ANY_SOURCE = 'any';
export const SOURCES_MAX = { ofNode: 32, ofCluster: 200 } as const;

const LOOPBACK = ['127.0.0.0/8', '::1/128'];

/** Undefined for anything but an address or a subnet. An IPv6 host may send from any address of its /64. */
export function sourceOf(text: string): string | undefined {
  const subnet = parseSubnet(text.includes('/') ? text : `${text}/${text.includes(':') ? 64 : 32}`);
  return subnet && formatSubnet(subnet);
}

/** What the cluster allows besides its nodes. Never empty. */
export function clusterSources({ annotations }: ClusterSpec): readonly string[] {
  const setting = annotations.labels[MESH_ALLOW_LABEL] ?? ANY_SOURCE;
  if (setting === ANY_SOURCE) return [ANY_SOURCE];
  const entries = setting.split(',', SOURCES_MAX.ofCluster + 1);
  return [...LOOPBACK, ...entries.flatMap((entry) => sourceOf(entry) ?? [])];
}

/** Includes the address that managers see, which is the gateway's for a node behind NAT. A node cannot name a subnet. */
export function nodeSources(node: Node): readonly string[] {
  const reported = factsOf(node, FACTS.hostAddress).slice(0, SOURCES_MAX.ofNode);
  return [node.status.addr, tunnelAddress(node) ?? '', ...reported]
    .filter((address) => !address.includes('/'))
    .flatMap((address) => sourceOf(address) ?? []);
}
