/** The nftables rules that keep containers (MSH19) and other hosts (MSH33) away from the tunnel ports. Pure. */
import {
  FIXED_BRIDGES,
  isDockerBridge,
  TUNNEL_PORT,
  WIREGUARD_PORT,
} from '../../../shared/model/networks/tunnels.ts';

/**
 * A wildcard covers Docker's bridges from the moment they are created. The host's own bridges that it would match,
 * such as `br-lan`, are exempt: one of them may carry the tunnels.
 */
export function guardTable(interfaces: readonly string[]): string {
  const exempt = interfaces.filter((name) => name.startsWith('br-') && !isDockerBridge(name));
  // A character that nft cannot quote ends the name with a wildcard.
  const hosts = exempt.toSorted().map((name) => `"${name.replace(/[^\w.@+=,-].*/s, '*')}"`);
  const dockers = ['br-*', ...FIXED_BRIDGES].map((name) => `"${name}"`);
  const ports = `udp dport { ${TUNNEL_PORT}, ${WIREGUARD_PORT} }`;
  return [
    'chain source {',
    ...hosts.map((name) => `  iifname ${name} accept`),
    ...dockers.map((name) => `  iifname ${name} counter drop`),
    '}',
    // Containers may use these port numbers among themselves.
    'chain destination {',
    ...hosts.map((name) => `  oifname ${name} goto source`),
    ...dockers.map((name) => `  oifname ${name} accept`),
    '  goto source',
    '}',
    `chain input { type filter hook input priority -10; ${ports} goto source; }`,
    `chain forward { type filter hook forward priority -10; ${ports} goto destination; }`,
  ].join('\n');
}

/** @param subnets in canonical form; they may overlap */
export function sourcesTable(subnets: readonly string[]): string {
  // Tunnels use only IPv4. Loopback is recognised by its interface, because an address can be forged.
  const allowed = subnets.filter((subnet) => !subnet.includes(':') && !subnet.startsWith('127.'));
  const elements =
    allowed.length === 0 ? '' : `elements = { ${[...new Set(allowed)].toSorted().join(', ')} };`;
  return [
    `set allowed { type ipv4_addr; flags interval; auto-merge; ${elements} }`,
    'chain source { iif lo accept; ip saddr @allowed accept; counter drop; }',
    `chain input { type filter hook input priority -10; udp dport { ${TUNNEL_PORT}, ${WIREGUARD_PORT} } goto source; }`,
  ].join('\n');
}
