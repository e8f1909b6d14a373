/** One MTU for a network on all of Skein's workers: the leader chooses it when it allocates the network. */
import type { Network, Node } from '../../wire/gen/objects.ts';
import type { NetworkSpec } from '../../wire/gen/specs.ts';
import { isEncrypted } from './networks.ts';
import { LABELS } from '../labels/table.ts';
import { factOf, FACTS } from '../nodes/facts.ts';

/** Docker's driver option, with which a user asks for an MTU. */
export const MTU_OPTION = 'com.docker.network.driver.mtu';
/** The leader's choice, in the network's driver state. */
export const CHOSEN_MTU_OPTION = LABELS.networkMtu.key;
export const ETHERNET_MTU = 1500;

const VXLAN_BYTES = 50;
/** Includes WireGuard's padding. */
const WIREGUARD_BYTES = 80;
const MTU_MIN = { ipv4: 576, ipv6: 1280 } as const;

/** The kernel refuses a smaller one on an Ethernet interface. */
const KERNEL_MTU_MIN = 68;

function atMostAsked(spec: NetworkSpec, mtu: number): number {
  const asked = Number(spec.driverConfig?.options[MTU_OPTION]);
  return Number.isInteger(asked) && asked >= KERNEL_MTU_MIN ? Math.min(asked, mtu) : mtu;
}

/** The largest MTU that fits all these nodes; undefined if none has reported its own. */
export function chooseMtu(spec: NetworkSpec, nodes: Iterable<Node>): number | undefined {
  let smallest = Infinity;
  for (const node of nodes) {
    const mtu = Number(factOf(node, FACTS.hostMtu));
    if (Number.isInteger(mtu)) smallest = Math.min(smallest, mtu, ETHERNET_MTU);
  }
  if (smallest === Infinity) return undefined;
  const fitting = smallest - VXLAN_BYTES - (isEncrypted(spec) ? WIREGUARD_BYTES : 0);
  return atMostAsked(spec, Math.max(fitting, spec.ipv6Enabled ? MTU_MIN.ipv6 : MTU_MIN.ipv4));
}

/**
 * The MTU of a network's bridge on a host, and the largest one that would fit that host. Without a choice by
 * the leader, it is the MTU that older versions gave, which the network's other bridges may still have.
 */
export function bridgeMtu(
  { spec, driverState }: Network,
  hostMtu: number,
): { readonly mtu: number; readonly fitting: number } {
  const plain = hostMtu - VXLAN_BYTES;
  const mtu = Number(driverState?.options[CHOSEN_MTU_OPTION]) || atMostAsked(spec, plain);
  return { mtu, fitting: plain - (isEncrypted(spec) ? WIREGUARD_BYTES : 0) };
}
