/** The addresses from which this host may send to other nodes, and at which clients reach it. */
import { existsSync, readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { sourceOf, SOURCES_MAX } from '../../../shared/model/networks/mesh-sources.ts';
import { formatAddress } from '../../../shared/model/addresses.ts';
import { isPublicIpv4 } from '../../../shared/model/networks/network-encryption.ts';
import { isPublicIpv6 } from '../../../shared/model/networks/public-addresses.ts';
import type { Plugin } from '../../../shared/model/nodes/plugins.ts';
import { isDockerBridge } from '../../../shared/model/networks/tunnels.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';

const HOST_OR_LINK_LOCAL = /^(?:127\.|::1$|169\.254\.|fe80:)/;

type Interfaces = NodeJS.Dict<readonly { readonly address: string }[]>;

export function hostAddressPlugins(
  interfaces: Interfaces = networkInterfaces(),
): readonly Plugin[] {
  const addresses = Object.entries(interfaces)
    .filter(([device]) => !isDockerBridge(device))
    .flatMap(([, all = []]) =>
      all
        .filter(({ address }) => !HOST_OR_LINK_LOCAL.test(address))
        .map(({ address }, rank) => ({ address, rank })),
    )
    // The kernel sends from an interface's first address, so those must not be cut off.
    .toSorted((a, b) => a.rank - b.rank)
    .flatMap(({ address }) => sourceOf(address)?.split('/', 1) ?? []);
  return [...new Set(addresses)]
    .slice(0, SOURCES_MAX.ofNode)
    .map((name) => ({ type: FACTS.hostAddress, name }));
}

const IPV6_TABLE = '/proc/net/if_inet6';
/** The kernel's flags for temporary, duplicate and deprecated addresses. */
const UNSTABLE = 0x01 | 0x08 | 0x20;

/**
 * The host's first public address of each family. Temporary IPv6 addresses change every day, and are left out.
 *
 * @param listeners the addresses on which the node serves clients
 */
export function publicAddressPlugins(
  listeners: readonly string[],
  interfaces: Interfaces = networkInterfaces(),
  ipv6Table = existsSync(IPV6_TABLE) ? readFileSync(IPV6_TABLE, 'utf8') : '',
): readonly Plugin[] {
  const unstable = Array.from(ipv6Table.matchAll(/^([\da-f]{32})(?: \w+){3} (\w+)/gm))
    .filter(([, , flags = '']) => (Number.parseInt(flags, 16) & UNSTABLE) !== 0)
    .map(([, hex]) => formatAddress({ family: 6, value: BigInt(`0x${hex}`) }));
  const own = Object.entries(interfaces)
    .flatMap(([device, all = []]) => (isDockerBridge(device) ? [] : all))
    .map(({ address }) => address)
    .filter((address) => !unstable.includes(address));
  const served = listeners.flatMap((host) => {
    if (host === '0.0.0.0') return own.filter(isPublicIpv4);
    return host === '::' ? own : host;
  });
  return [served.find(isPublicIpv4), served.find(isPublicIpv6)].flatMap((name) =>
    name === undefined ? [] : { type: FACTS.publicAddress, name },
  );
}
