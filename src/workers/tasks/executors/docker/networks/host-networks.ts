/** Keeps the bridges of cluster networks off this host's own addresses and routes (rule DOC21). */
import { existsSync, readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import type Docker from 'dockerode';
import {
  containsSubnet,
  formatSubnet,
  overlaps,
  parseSubnet,
  type Subnet,
} from '../../../../../shared/model/addresses.ts';
import {
  ENGINE_BRIDGE,
  hostAddresses,
  type HostNetwork,
  ipv4Routes,
  ipv6Routes,
  type Misrouted,
} from '../../../../../shared/model/networks/host-networks.ts';
import type { Network } from '../../../../../shared/wire/gen/objects.ts';
import { FatalError } from '../../../../../shared/host/tasks/errors.ts';
import { call } from '../../../../../shared/host/docker/calls.ts';
import { NETWORK_LABEL } from '../../../../../shared/host/docker/network-settings.ts';
import { bridgeInterface, hasBridgesHere } from '../../../../../shared/host/docker/reach.ts';
import type { ExecutorLog } from '../../../../../shared/host/tasks/output.ts';
import { whyOf } from '../../../../../shared/kit/why.ts';
import { bridgeRouteCheck } from './bridge-routes.ts';
import { kernelRouting, type Routing, sharedAddress } from './routing.ts';

/** Lists routes, separated by commas, inside which cluster networks may lie. */
const IGNORED_ROUTES = 'SKEIN_IGNORE_ROUTES';
/** A node's description is stored in the raft log, and a router can have very many routes. */
const REPORTED_MAX = 64;

const textOf = (path: string): string => (existsSync(path) ? readFileSync(path, 'utf8') : '');

const readHost = (): readonly HostNetwork[] => [
  ...hostAddresses(networkInterfaces()),
  ...ipv4Routes(textOf('/proc/net/route')),
  ...ipv6Routes(textOf('/proc/net/ipv6_route')),
];

export class HostNetworks {
  readonly #docker: Docker;
  readonly #log: ExecutorLog;
  readonly #readMain: () => readonly HostNetwork[];
  readonly #routing: Routing;
  readonly #ignored: ReadonlySet<string>;
  readonly #checkBridges: () => Promise<readonly Misrouted[]>;
  #reported: readonly string[] | undefined;
  #problem = '';

  constructor(
    docker: Docker,
    log: ExecutorLog,
    { read = readHost, routing = kernelRouting, env = process.env } = {},
  ) {
    this.#docker = docker;
    this.#log = log;
    this.#readMain = read;
    this.#routing = routing;
    this.#ignored = new Set((env[IGNORED_ROUTES] ?? '').split(',').map((text) => text.trim()));
    this.#checkBridges = bridgeRouteCheck(docker, this.#warn);
  }

  /** The networks that have become unreachable. Their replacements must avoid the new route. */
  async misrouted(): Promise<readonly Misrouted[]> {
    const found = await this.#checkBridges();
    if (found.length > 0) this.#reported = undefined;
    return found;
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
    const host = await this.#read();
    for (const subnet of (network.ipam?.configs ?? []).flatMap(
      (c) => parseSubnet(c.subnet) ?? [],
    )) {
      // Another thread may be creating this very bridge. The engine itself refuses a second one.
      const isSameBridge = (own: HostNetwork): boolean =>
        ENGINE_BRIDGE.test(own.device) && containsSubnet(subnet, own.subnet);
      const overlapping = host.filter((own) => overlaps(own.subnet, subnet) && !isSameBridge(own));
      const conflict =
        overlapping.find(({ table }) => table === undefined) ??
        (await this.#firstInUse(overlapping, subnet));
      if (conflict === undefined || !(await hasBridgesHere(this.#docker))) continue;
      this.#reported = undefined;
      const { kind, text, device, table } = conflict;
      const place = table === undefined ? device : `${device} in table ${table}`;
      const orIgnore =
        kind === 'route' && table === undefined
          ? `, or start the node with ${IGNORED_ROUTES}=${text}`
          : '';
      throw new FatalError(
        `cannot create network ${network.spec.annotations.name}: its subnet ${formatSubnet(subnet)} ` +
          `overlaps the host's ${kind} ${text} on ${place}; ` +
          `recreate the network with another subnet${orIgnore}`,
      );
    }
  }

  /** A rule may apply a table only to other traffic, such as that from a second interface. */
  async #firstInUse(
    routes: readonly HostNetwork[],
    subnet: Subnet,
  ): Promise<HostNetwork | undefined> {
    if (routes.length === 0) return undefined;
    const addressIn = (route: HostNetwork): string => sharedAddress(route.subnet, subnet);
    const hops = await this.#routing.hops(routes.map(addressIn)).catch(this.#warn);
    return (
      hops &&
      routes.find((route) => {
        const hop = hops.get(addressIn(route));
        return hop === undefined || hop.table === route.table;
      })
    );
  }

  /** The main table is read without `ip`, which a host may lack. */
  async #read(): Promise<readonly HostNetwork[]> {
    const listed = (await this.#routing.routes().catch(this.#warn)) ?? [];
    return [...this.#readMain(), ...listed.filter(({ table }) => table !== undefined)].filter(
      ({ kind, text }) => kind !== 'route' || !this.#ignored.has(text),
    );
  }

  readonly #warn = (error: unknown): undefined => {
    const problem = whyOf(error);
    if (problem !== this.#problem)
      this.#log.warn({ problem }, "cannot check the host's routing tables");
    this.#problem = problem;
  };

  async #widestSubnets(): Promise<readonly string[]> {
    const host = await this.#read();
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
