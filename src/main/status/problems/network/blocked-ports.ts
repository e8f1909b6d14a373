/** Published ports and routes that a host's firewall blocks, probably by mistake (PRB92). */
import { nodeName } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { portsOfService } from '../../../../shared/client/diagnosis/published-ports.ts';
import { portAddresses } from '../../../../shared/model/networks/port-options.ts';
import { advertisedAddress } from '../../../../shared/model/nodes/engines.ts';
import { routesOf } from '../../../../shared/model/routes/http-routes.ts';
import { entryNodeTest, trustedProxiesOf } from '../../../../shared/model/routes/https-settings.ts';
import {
  isPublicListener,
  publicAddresses,
} from '../../../../shared/model/networks/public-addresses.ts';
import type { Route } from '../../../../shared/model/routes/route-syntax.ts';
import type { EntryNode } from '../../../../shared/wire/gen/edge.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { BlockedPort, NodePorts } from '../../../../shared/wire/gen/routes.ts';
import {
  NodeStatusState,
  type PortConfig,
  PortConfigProtocol,
  PortConfigPublishMode,
} from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import { firewallCommand, portsText } from './firewall-commands.ts';
import type { Finding } from '../source.ts';

type Host = {
  readonly node: Node;
  /** The exceptions leave out the cluster's own nodes, which are no clients. */
  readonly blocked: ReadonlyMap<string, BlockedPort>;
  readonly publishesNothing: boolean;
};

/** The ports to open on the first of the hosts that block them. */
type Block = { readonly hosts: readonly Host[]; readonly ports: readonly BlockedPort[] };

const keyOf = (port: number, protocol: number = PortConfigProtocol.TCP): string =>
  `${port}/${protocol}`;

const NAMED_HOSTS_MAX = 5;

const isInternal = ({ tls, allow = [] }: Route): boolean => tls === 'local' || allow.length > 0;

function hostsOf(view: View, reported: readonly NodePorts[]): Host[] {
  const byNode = new Map(reported.map((report) => [report.nodeId, report]));
  const nodes = [...view.nodes.all()];
  const own = new Set(
    nodes.flatMap((node) => [
      node.status.addr,
      advertisedAddress(node),
      ...publicAddresses(node).ipv4,
    ]),
  );
  const entryOf = (port: BlockedPort): [string, BlockedPort] => [
    keyOf(port.port, port.protocol),
    { ...port, exceptions: port.exceptions.filter((client) => !own.has(client)) },
  ];
  return nodes
    .filter(({ status }) => status.state !== NodeStatusState.DOWN)
    .map((node) => {
      const report = byNode.get(node.id);
      return {
        node,
        blocked: new Map(report?.blocked.map(entryOf)),
        publishesNothing: report?.publishesNothing ?? false,
      };
    });
}

/** @param isForEveryone whether it is too little that some clients may use all ports */
function blocks({ blocked }: Host, key: string, isForEveryone: boolean): boolean {
  const port = blocked.get(key);
  return port !== undefined && (isForEveryone || port.exceptions.length === 0);
}

function adviceOf({ hosts, ports }: Block, use: string, alternative: string): string {
  const names = hosts.slice(0, NAMED_HOSTS_MAX).map(({ node }) => nodeName(node));
  const others = hosts.length > names.length ? ` and ${hosts.length - names.length} more` : '';
  const hasExceptions = hosts.some(({ blocked }) =>
    ports.some(
      (port) => (blocked.get(keyOf(port.port, port.protocol))?.exceptions.length ?? 0) > 0,
    ),
  );
  const except = hasExceptions ? ', except for clients that may use all ports' : '';
  // A denial could shut those clients out.
  const keepPrivate = hasExceptions
    ? 'add a rule that allows the port by its number for those clients'
    : `run "${firewallCommand('deny', ports)}"`;
  return (
    `the firewall on ${names.join(', ')}${others} blocks port ${portsText(ports)}${use}${except}. ` +
    `To open it to everyone, run "${firewallCommand('allow', ports)}" there. ` +
    `If it is meant to be private, ${alternative}${keepPrivate}`
  );
}

/** Each entry node counts by itself: a DNS record may name it, and clients need it when another fails. */
export class Firewalls {
  readonly #publishers: readonly Host[] = [];
  readonly #entryHosts: readonly Host[] = [];
  readonly #listeners = new Map<string, EntryNode['listeners']>();
  /** A load balancer in front may use either scheme, and may be the only client. */
  readonly #hasProxy: boolean = false;

  constructor(view: View, reported: readonly NodePorts[], entryNodes: readonly EntryNode[]) {
    if (reported.every(({ blocked }) => blocked.length === 0)) return;
    const hosts = hostsOf(view, reported);
    const [cluster] = view.clusters.all();
    const isEntry = cluster === undefined ? () => true : entryNodeTest(cluster.spec);
    const publishers = hosts.filter(({ publishesNothing }) => !publishesNothing);
    const entries = publishers.filter(({ node }) => isEntry(node));
    this.#publishers = entries.length > 0 ? entries : publishers;
    this.#entryHosts = hosts.filter(({ node }) => isEntry(node));
    this.#hasProxy = cluster !== undefined && trustedProxiesOf(cluster.spec).length > 0;
    for (const { nodeId, listeners } of entryNodes) this.#listeners.set(nodeId, listeners);
  }

  #blocksRoute(host: Host, route: Route): boolean {
    const all = this.#listeners.get(host.node.id) ?? [];
    const wanted = route.tls === 'off' ? 'http' : 'https';
    const own = all.filter(({ scheme }) => this.#hasProxy || scheme === wanted);
    const keys = (own.length > 0 ? own : all).map(({ port }) => keyOf(port));
    const isForEveryone = !this.#hasProxy && !isInternal(route);
    return keys.length > 0 && keys.every((key) => blocks(host, key, isForEveryone));
  }

  ofRoute(route: Route): Block | undefined {
    const hosts = this.#entryHosts.filter((host) => this.#blocksRoute(host, route));
    const [first] = hosts;
    if (first === undefined) return undefined;
    const listeners = this.#listeners.get(first.node.id) ?? [];
    return { hosts, ports: listeners.flatMap(({ port }) => first.blocked.get(keyOf(port)) ?? []) };
  }

  ofPort(service: Service, port: PortConfig): Block | undefined {
    const key = keyOf(port.publishedPort, port.protocol);
    const hosts = this.#publishers.filter((host) => blocks(host, key, false));
    const first = hosts[0]?.blocked.get(key);
    if (first === undefined || port.publishMode !== PortConfigPublishMode.INGRESS) return undefined;
    if (!portAddresses(service, port).some(isPublicListener)) return undefined;
    return { hosts, ports: [first] };
  }

  findingOf(service: Service): Finding | undefined {
    const [routes] = routesOf(service.spec.annotations.labels).flatMap(
      (route) => this.ofRoute(route) ?? [],
    );
    const found = portsOfService(service).flatMap((port) => this.ofPort(service, port) ?? []);
    // One sentence names only the ports that the same hosts block.
    const hosts = found[0]?.hosts ?? [];
    const ports = found
      .filter((block) => hosts.every((host, at) => block.hosts[at] === host))
      .flatMap((block) => block.ports);
    const advice = routes === undefined ? [] : [adviceOf(routes, ', which its routes need', '')];
    if (ports.length > 0)
      advice.push(adviceOf({ hosts, ports }, '', 'publish it on 127.0.0.1, or '));
    if (advice.length === 0) return undefined;
    const command = firewallCommand('allow', routes?.ports ?? ports);
    return { code: 'port-blocked', reason: advice.join('; '), command };
  }
}
