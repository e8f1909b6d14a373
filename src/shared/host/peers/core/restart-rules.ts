/** The nftables rules that make clients wait while no process listens (MSH16). Pure. */
import { formatAddress, parseAddress } from '../../../model/addresses.ts';

/** A socket that the node listens on. The address is `::` for all addresses, `0.0.0.0` for all of IPv4. */
export type Endpoint = {
  readonly protocol: 'tcp' | 'udp';
  readonly address: string;
  readonly port: number;
};

/** The rules expire this long after their last write, so they do not outlast a dead node. */
export const LEASE_SECONDS = 30;

/**
 * Matches if the packet has a socket. `socket wildcard` would not match a connection in TIME_WAIT, and so drop
 * the SYN of every client that reuses a source port.
 */
export const HAS_SOCKET = 'socket transparent <= 1';

/** With `isClosing`, every SYN is dropped for a second: closing a listener resets the handshakes in progress. */
export function restartTable(endpoints: readonly Endpoint[], isClosing: boolean): string {
  const lease = `timeout ${LEASE_SECONDS}s`;
  const closing = isClosing ? 'elements = { tcp timeout 1s };' : '';
  const rules = [...Map.groupBy(endpoints, matchOf)].map(([match, group]) => {
    const ports = ranges(group.map(({ port }) => port));
    return `  ${match} dport { ${ports.join(', ')} } jump hold`;
  });
  return [
    `set lease { type nf_proto; flags timeout; elements = { ipv4 ${lease}, ipv6 ${lease} }; }`,
    `set closing { type inet_proto; flags timeout; ${closing} }`,
    'chain hold {',
    '  meta nfproto != @lease accept',
    '  meta l4proto @closing drop',
    `  ${HAS_SOCKET} accept`,
    '  counter drop',
    '}',
    'chain input {',
    '  type filter hook input priority -10;',
    '  tcp flags & (syn | ack) != syn accept',
    ...rules,
    '}',
  ].join('\n');
}

function matchOf({ protocol, address }: Endpoint): string {
  if (address === '::') return protocol;
  if (address === '0.0.0.0') return `meta nfproto ipv4 ${protocol}`;
  // The address comes from a label. A zone could hold any text, and nft takes none.
  const [bare = ''] = address.split('%');
  const parsed = parseAddress(bare);
  if (parsed === undefined) throw new Error(`invalid address ${JSON.stringify(address)}`);
  return `${parsed.family === 6 ? 'ip6' : 'ip'} daddr ${formatAddress(parsed)} ${protocol}`;
}

function ranges(ports: readonly number[]): readonly string[] {
  const found: [first: number, last: number][] = [];
  for (const port of ports.toSorted((a, b) => a - b)) {
    const previous = found.at(-1);
    if (previous !== undefined && port <= previous[1] + 1) previous[1] = port;
    else found.push([port, port]);
  }
  return found.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`));
}
