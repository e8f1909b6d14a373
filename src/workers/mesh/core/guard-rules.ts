/** The nftables rules that keep containers away from the tunnel ports of all nodes (MSH19). Pure. */
import { TUNNEL_PORT, WIREGUARD_PORT } from '../../../shared/model/tunnels.ts';

/** How Docker names the bridge of a network. */
export const NETWORK_BRIDGE = /^br-[0-9a-f]{12}$/;
const FIXED_BRIDGES = ['docker0', 'docker_gwbridge'];

export const isDockerBridge = (name: string): boolean =>
  NETWORK_BRIDGE.test(name) || FIXED_BRIDGES.includes(name);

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
