/** What a node says of how it is reached by others: a stock engine by its own means, Skein's by its mesh. */
import { hasPlugin, RUNTIME_PLUGIN } from './plugins.ts';
import { parseAddress } from '../addresses.ts';
import type { Node } from '../../wire/gen/objects.ts';

/** Type of the plugin that names the port, or `HOST:PORT`, where a node's mesh takes connections of others. */
export const MESH_PLUGIN = 'Mesh';

/**
 * Type of the plugin of a node that can carry networks of the cluster to other machines, as Skein's workers
 * do; it names the means, `vxlan`.
 */
export const TUNNEL_PLUGIN = 'Tunnel';

/** The name of the tunnel plugin of a node that can encrypt them too. */
export const WIREGUARD_TUNNEL = 'wireguard';

/** Type of the plugin that names such a node's public key. */
export const WIREGUARD_KEY_PLUGIN = 'WireGuardKey';

const WIREGUARD_KEY = /^[A-Za-z\d+/]{42}[AEIMQUYcgkosw048]=$/;

/** Type of the plugin of a Skein worker that serves virtual IPs; it names the means, `nftables`. */
export const VIRTUAL_IP_PLUGIN = 'VirtualIP';

export const servesVirtualIps = ({ description }: Pick<Node, 'description'>): boolean =>
  description?.engine?.plugins.some(({ type }) => type === VIRTUAL_IP_PLUGIN) === true;

/** A second plugin of that type, from version 0.4 on: the worker can keep a connection's source address. */
export const KEEPS_SOURCE = { type: VIRTUAL_IP_PLUGIN, name: 'source-addresses' } as const;

export const needsSourceNat = (node: Pick<Node, 'description'>): boolean =>
  servesVirtualIps(node) && !hasPlugin(node.description?.engine?.plugins, KEEPS_SOURCE);

/** Type of the plugin of a Skein worker that cannot write some of its nftables rules; it names the cause. */
export const NFTABLES_ERROR_PLUGIN = 'NftablesError';

export const nftablesErrorOf = ({ description }: Pick<Node, 'description'>): string | undefined =>
  description?.engine?.plugins.find(({ type }) => type === NFTABLES_ERROR_PLUGIN)?.name;

/** The plugin of a Skein worker whose Docker Engine has lost its own firewall rules. */
export const LOST_DOCKER_RULES_PLUGIN = { type: 'DockerFirewall', name: 'missing' } as const;

export const hasLostDockerRules = ({ description }: Pick<Node, 'description'>): boolean =>
  description?.engine?.plugins.some(({ type }) => type === LOST_DOCKER_RULES_PLUGIN.type) ?? false;

type Described = Pick<Node, 'description' | 'status'>;

/** Whether a node is a stock Docker Engine, as far as it has described itself. */
export const isEngineNode = ({ description }: Pick<Node, 'description'>): boolean =>
  description?.engine !== undefined &&
  description.engine.plugins.every(({ type }) => type !== RUNTIME_PLUGIN);

/** Whether the node reports its volumes to each leader, as a Skein worker with the Docker executor does. */
export const reportsVolumes = ({ description }: Pick<Node, 'description'>): boolean =>
  hasPlugin(description?.engine?.plugins, { type: RUNTIME_PLUGIN, name: 'docker' });

/** The address of a node that is a stock Docker Engine, once it has told it; Skein's own are none. */
export function engineAddress(node: Described): string | undefined {
  const plugins = node.description?.engine?.plugins ?? [];
  const hasOverlay = plugins.some(({ type, name }) => type === 'Network' && name === 'overlay');
  return hasOverlay && isEngineNode(node) && node.status.addr !== '' ? node.status.addr : undefined;
}

/** `host:port` of the companion that listens on this port of a Docker Engine's host; empty if it is unknown. */
export function companionAddress(node: Described, port: number): string {
  const host = port === 0 ? undefined : engineAddress(node);
  if (host === undefined) return '';
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** `host:port` of a node's mesh, if it has one that is reached. */
export function meshAddress({ description, status }: Described): string | undefined {
  const plugins = description?.engine?.plugins ?? [];
  const name = plugins.find(({ type }) => type === MESH_PLUGIN)?.name;
  if (name === undefined || name.includes(':')) return name;
  if (status.addr === '') return undefined;
  return status.addr.includes(':') ? `[${status.addr}]:${name}` : `${status.addr}:${name}`;
}

/** The host at which other nodes reach a node; empty if it has never connected. */
export const advertisedAddress = (node: Described): string =>
  hostOf(meshAddress(node) ?? '') || node.status.addr;

/**
 * Where other machines send what is for the containers of a node: an IPv4 address, as VXLAN interfaces keep
 * to one family. Undefined for a node that takes nothing.
 */
export function tunnelAddress(node: Described & Pick<Node, 'managerStatus'>): string | undefined {
  const plugins = node.description?.engine?.plugins ?? [];
  if (plugins.every(({ type }) => type !== TUNNEL_PLUGIN)) return undefined;
  // A manager's own worker may have joined it by way of loopback.
  const found = [meshAddress(node), node.managerStatus?.addr].map((address = '') =>
    hostOf(address),
  );
  return found.find((host) => parseAddress(host)?.family === 4 && !isLoopback(host));
}

/** The public key of a node that can encrypt networks. Other nodes write it into a file, so it is validated. */
export function wireGuardKey({ description }: Pick<Node, 'description'>): string | undefined {
  const plugins = description?.engine?.plugins ?? [];
  const key = plugins.find(({ type }) => type === WIREGUARD_KEY_PLUGIN)?.name;
  return key !== undefined && WIREGUARD_KEY.test(key) ? key : undefined;
}

export const hostOf = (address: string): string =>
  address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1');

export const isLoopback = (address: string): boolean =>
  address.startsWith('127.') || address === '::1';
