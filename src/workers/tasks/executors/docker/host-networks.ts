/** Keeps the bridges of cluster networks off this host's own addresses and routes (rule DOC21). */
import { existsSync, readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import type Docker from 'dockerode';
import {
  containsSubnet,
  formatSubnet,
  overlaps,
  parseSubnet,
} from '../../../../shared/model/addresses.ts';
import {
  hostAddresses,
  type HostNetwork,
  ipv4Routes,
  ipv6Routes,
} from '../../../../shared/model/host-networks.ts';
import type { Network } from '../../../../shared/wire/gen/objects.ts';
import { FatalError } from '../../../../shared/host/tasks/errors.ts';
import { call } from '../../../../shared/host/docker/calls.ts';
import { NETWORK_LABEL } from '../../../../shared/host/docker/network-settings.ts';
import { bridgeInterface, hasBridgesHere } from '../../../../shared/host/docker/reach.ts';

/** Lists routes, separated by commas, inside which cluster networks may lie. */
const IGNORED_ROUTES = 'SKEIN_IGNORE_ROUTES';
/** A node's description is stored in the raft log, and a router can have very many routes. */
const REPORTED_MAX = 64;
const ENGINE_BRIDGE = /^br-[\da-f]{12}$/;

const textOf = (path: string): string => (existsSync(path) ? readFileSync(path, 'utf8') : '');

const readHost = (): readonly HostNetwork[] => [
  ...hostAddresses(networkInterfaces()),
  ...ipv4Routes(textOf('/proc/net/route')),
  ...ipv6Routes(textOf('/proc/net/ipv6_route')),
];

export class HostNetworks {
  readonly #docker: Docker;
  readonly #read: () => readonly HostNetwork[];
  #reported: readonly string[] | undefined;

  constructor(docker: Docker, read = readHost, env: NodeJS.ProcessEnv = process.env) {
    const ignored = new Set((env[IGNORED_ROUTES] ?? '').split(',').map((text) => text.trim()));
    this.#docker = docker;
    this.#read = () => read().filter(({ kind, text }) => kind !== 'route' || !ignored.has(text));
  }

  /**
   * The IPv4 subnets that the allocator should avoid, widest first. They are read once, and again after
   * an overlap was found, because each change of the node's description starts a new session.
   */
  async subnets(): Promise<readonly string[]> {
    this.#reported ??= (await hasBridgesHere(this.#docker)) ? await this.#widestSubnets() : [];
    return this.#reported;
  }

  /** To be called before the network's bridge is created. @throws FatalError if it would overlap */
  async refuseOverlap(network: Network): Promise<void> {
    const host = this.#read();
    for (const subnet of (network.ipam?.configs ?? []).flatMap(
      (c) => parseSubnet(c.subnet) ?? [],
    )) {
      // Another thread may be creating this very bridge. The engine itself refuses a second one.
      const isSameBridge = (own: HostNetwork): boolean =>
        ENGINE_BRIDGE.test(own.device) && containsSubnet(subnet, own.subnet);
      const conflict = host.find((own) => overlaps(own.subnet, subnet) && !isSameBridge(own));
      if (conflict === undefined || !(await hasBridgesHere(this.#docker))) continue;
      this.#reported = undefined;
      const { kind, text, device } = conflict;
      const orIgnore = kind === 'route' ? `, or start the node with ${IGNORED_ROUTES}=${text}` : '';
      throw new FatalError(
        `cannot create network ${network.spec.annotations.name}: its subnet ${formatSubnet(subnet)} ` +
          `overlaps the host's ${kind} ${text} on ${device}; ` +
          `recreate the network with another subnet${orIgnore}`,
      );
    }
  }

  async #widestSubnets(): Promise<readonly string[]> {
    const host = this.#read();
    const filters = { label: [NETWORK_LABEL] };
    const bridges = await call(() => this.#docker.listNetworks({ filters }));
    const ours = new Set(bridges.map(bridgeInterface));
    const subnets = host
      .filter(({ subnet, device }) => subnet.family === 4 && !ours.has(device))
      .filter(({ text }) => !text.startsWith('127.'))
      .map(({ subnet }) => subnet)
      .toSorted((a, b) => a.prefix - b.prefix || Number(a.base - b.base));
    const widest: typeof subnets = [];
    for (const subnet of subnets) {
      if (widest.length === REPORTED_MAX) break;
      if (!widest.some((wider) => containsSubnet(wider, subnet))) widest.push(subnet);
    }
    return widest.map(formatSubnet);
  }
}
