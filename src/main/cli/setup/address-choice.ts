/** Chooses the address that a node advertises, and describes the result (SET30). Pure. */
import { isIPv4 } from 'node:net';
import { hostPort } from '../../../shared/kit/host-port.ts';
import {
  advertisedAddress,
  meshAddress,
  tunnelAddress,
} from '../../../shared/model/nodes/engines.ts';
import { isPublicIpv4 } from '../../../shared/model/networks/network-encryption.ts';
import { publicAddresses } from '../../../shared/model/networks/public-addresses.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { HostNetwork } from './host-network.ts';
import { type Endpoint, endpointOf } from './ports.ts';

export const isPrivateIpv4 = (ip = ''): boolean => isIPv4(ip) && !isPublicIpv4(ip);

/** The public address that a gateway translates to the host's private one. */
export const natAddress = ({ dialled, own }: HostNetwork): string | undefined =>
  isPublicIpv4(dialled) && !own.some(isPublicIpv4) ? dialled : undefined;

/** Whether a gateway may translate this address although SSH, through a VPN or a jump host, does not show it. */
export const mayBeTranslated = ({ dialled, own }: HostNetwork, ip: string): boolean =>
  isPublicIpv4(ip) && !isPublicIpv4(dialled) && !own.some(isPublicIpv4);

/** For the first manager. Tunnels need IPv4, so IPv6 comes last. */
export function firstAddress({ arrived, dialled, outgoing, own }: HostNetwork): string | undefined {
  const all = [arrived, own.find((ip) => ip === dialled), outgoing, ...own];
  return all.find((ip = '') => isIPv4(ip)) ?? all.find((ip) => ip !== undefined);
}

/** The address that a peer sees. @param source the host's own address on the route to that peer */
export function addressToward(
  host: HostNetwork,
  peer: string,
  source: string | undefined,
): string | undefined {
  return (isPublicIpv4(peer) ? natAddress(host) : undefined) ?? source ?? firstAddress(host);
}

/** The addresses at which a new host might reach a manager, best first: private before public, then the current one. */
export function managerCandidates(
  manager: HostNetwork,
  current: string,
  joining: Pick<HostNetwork, 'own'>,
): readonly string[] {
  // Unrelated private networks often use the same addresses.
  const others = [...manager.own, natAddress(manager) ?? ''].filter(
    (ip) => isIPv4(ip) && !joining.own.includes(ip),
  );
  const all = [...new Set([current, ...others])];
  return [...all.filter(isPrivateIpv4), ...all.filter((ip) => !isPrivateIpv4(ip))];
}

/** Where other nodes connect to a node. */
export const endpointsOf = (node: Node): readonly Endpoint[] =>
  [node.managerStatus?.addr, meshAddress(node)].flatMap((text = '') => endpointOf(text) ?? []);

export const advertises = (node: Node, ip: string): boolean =>
  endpointsOf(node).every(({ host }) => host === ip);

export type NodeAddresses = {
  readonly listen: readonly string[];
  readonly advertise: string;
  /** Empty for a node without tunnels. */
  readonly tunnel: string;
  readonly public: readonly string[];
};

/** What the cluster has recorded and the host's kernel shows, rather than what was asked for. */
export function addressesOf(node: Node, { listeners }: HostNetwork): NodeAddresses {
  const { ipv4, ipv6 } = publicAddresses(node);
  return {
    listen: endpointsOf(node)
      .flatMap((used) => listeners.filter(({ port }) => port === used.port))
      .map(({ host, port }) => hostPort(host, port)),
    advertise: advertisedAddress(node),
    tunnel: tunnelAddress(node) ?? '',
    public: [...ipv4, ...ipv6],
  };
}

export function addressLines(addresses: NodeAddresses, host: HostNetwork): readonly string[] {
  const { listen, advertise, tunnel } = addresses;
  const reached = natAddress(host) ?? host.arrived ?? advertise;
  return [
    `listens on  ${listen.join(', ') || 'unknown'}`,
    `advertises  ${advertise}${reached === advertise ? '' : ` (SSH connects to ${reached})`}`,
    `tunnels on  ${tunnel || 'none'}`,
    `public      ${addresses.public.join(', ') || 'none'}`,
  ];
}
