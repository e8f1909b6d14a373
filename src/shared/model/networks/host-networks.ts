/** A host's own addresses and routes, which a network of the cluster must not overlap (docs/networking/networks.md). */
import { formatAddress, formatSubnet, parseCidr, parseSubnet, type Subnet } from '../addresses.ts';
import { FACTS, factsOf } from '../nodes/facts.ts';
import type { Node } from '../../wire/gen/objects.ts';
import type { Plugin } from '../nodes/plugins.ts';

/** `cause` continues "the host ...". */
export type Misrouted = { readonly networkId: string; readonly cause: string };

export const misroutedPlugin = ({ networkId, cause }: Misrouted): Plugin => ({
  type: FACTS.misroutedNetwork,
  name: `${networkId} ${cause}`,
});

export const misroutedOn = (node: Node): readonly Misrouted[] =>
  factsOf(node, FACTS.misroutedNetwork)
    .map((text) => text.split(' '))
    .map(([networkId = '', ...words]) => ({ networkId, cause: words.join(' ') }));

export const ENGINE_BRIDGE = /^br-[\da-f]{12}$/;

export type HostNetwork = {
  readonly kind: 'address' | 'route' | 'gateway';
  /** As `ip` prints it. */
  readonly text: string;
  readonly subnet: Subnet;
  readonly device: string;
  /** Set for a route outside the main table. */
  readonly table?: string;
};

/** As `os.networkInterfaces()` returns them. */
export type Interfaces = Readonly<
  Record<string, readonly { readonly cidr: string | null }[] | undefined>
>;

/** VPNs replace the default route with a few very wide ones, such as 0.0.0.0/1 and 128.0.0.0/1. */
const NARROWEST_DEFAULT_ROUTE = 7;

function entry(
  kind: HostNetwork['kind'],
  cidr: string,
  device: string,
  table?: string,
): HostNetwork[] {
  const subnet = parseSubnet(cidr);
  if (subnet === undefined || subnet.prefix <= NARROWEST_DEFAULT_ROUTE) return [];
  const address = parseCidr(cidr)?.address;
  if (address === undefined || (kind === 'gateway' && address.value === 0n)) return [];
  const text = { address: cidr, route: formatSubnet(subnet), gateway: formatAddress(address) };
  return [{ kind, text: text[kind], subnet, device, ...(table !== undefined && { table }) }];
}

export const hostAddresses = (interfaces: Interfaces): readonly HostNetwork[] =>
  Object.entries(interfaces).flatMap(([device, addresses = []]) =>
    addresses.flatMap(({ cidr }) => entry('address', cidr ?? '', device)),
  );

const rowsOf = (table: string): readonly (readonly string[])[] =>
  table.split('\n').map((line) => line.trim().split(/\s+/));

/** The kernel prints IPv4 addresses as little-endian hexadecimal. */
const octetsOf = (hex: string): readonly number[] =>
  (hex.match(/../g) ?? []).map((pair) => Number.parseInt(pair, 16)).toReversed();

/** Routes and gateways in the text of /proc/net/route, without default routes. */
export function ipv4Routes(table: string): readonly HostNetwork[] {
  return rowsOf(table).flatMap(([device = '', destination = '', gateway = '', ...rest]) => {
    const mask = rest[4] ?? '';
    if (!/^[\dA-F]{8}$/.test(mask)) return [];
    const prefix = Number.parseInt(mask, 16).toString(2).replaceAll('0', '').length;
    return [
      ...entry('route', `${octetsOf(destination).join('.')}/${prefix}`, device),
      ...entry('gateway', `${octetsOf(gateway).join('.')}/32`, device),
    ];
  });
}

/** Routes in the text of /proc/net/ipv6_route, without default routes. */
export function ipv6Routes(table: string): readonly HostNetwork[] {
  return rowsOf(table).flatMap(([destination = '', prefix = '', ...rest]) => {
    const address = (destination.match(/.{4}/g) ?? []).join(':');
    return entry('route', `${address}/${Number.parseInt(prefix, 16)}`, rest.at(-1) ?? '');
  });
}

/** The arguments of `ip` for `listedRoutes`. */
export const LIST_ROUTES: readonly string[] = ['-o', 'route', 'show', 'table', 'all'];

export const routeField = (line: string, name: 'dev' | 'table'): string | undefined =>
  new RegExp(` ${name} (\\S+)`).exec(line)?.[1];

/** The routes of all tables, without default, local, broadcast and `throw` routes. */
export function listedRoutes(listing: string): readonly HostNetwork[] {
  const lines = listing.matchAll(
    /^(?:(?:blackhole|unreachable|prohibit) )?([\da-f.:]+)(\/\d+)? .*/gm,
  );
  return Array.from(lines).flatMap(([line, address = '', prefix]) => {
    const cidr = address + (prefix ?? (address.includes(':') ? '/128' : '/32'));
    return entry('route', cidr, routeField(line, 'dev') ?? '*', routeField(line, 'table'));
  });
}
