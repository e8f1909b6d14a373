/**
 * Networks of the cluster between the machines of Skein's workers: what both the bridges of an engine and
 * the mesh, which knows the other machines, have to agree on.
 */

/** UDP, on every machine; beside 4789, which is that of an engine in a swarm. */
export const TUNNEL_PORT = 7947;

/** UDP, on every host that shares an encrypted network with another. */
export const WIREGUARD_PORT = 7948;

/**
 * The names of a host's WireGuard interface, and of the network namespace that holds it. They contain the
 * number of the host's own network namespace, because several of those can share one `/run`.
 *
 * @param link the target of `/proc/self/ns/net`
 */
export function wireGuardNames(link: string): Record<'device' | 'namespace' | 'path', string> {
  const number = link.replaceAll(/\D/g, '');
  const namespace = `skein-${number}`;
  return { device: `skwg${number}`, namespace, path: `/run/netns/${namespace}` };
}

/** The first part of the names of tunnels' interfaces. */
export const TUNNEL_PREFIX = 'skvx';
/** The kernel's limit for names of interfaces. */
const NAME_LENGTH = 15;

export const tunnelName = (networkId: string): string =>
  `${TUNNEL_PREFIX}${networkId}`.slice(0, NAME_LENGTH);

/** The hardware address of a container: it follows from its address, so that nobody has to ask for it. */
export function macOf(ipv4: string): string {
  const bytes = ipv4.split('.').map((part) => Number(part).toString(16).padStart(2, '0'));
  return ['02', '42', ...bytes].join(':');
}

/** The reverse of `macOf`. */
export const addressOfMac = (mac: string): string =>
  mac
    .split(':')
    .slice(2)
    .map((byte) => Number.parseInt(byte, 16))
    .join('.');

/** How Docker names the bridge of a network. */
export const NETWORK_BRIDGE = /^br-[0-9a-f]{12}$/;
export const FIXED_BRIDGES = ['docker0', 'docker_gwbridge'];

export const isDockerBridge = (name: string): boolean =>
  NETWORK_BRIDGE.test(name) || FIXED_BRIDGES.includes(name);
