/** Published ports and routes that the firewall of every host blocks (PRB92). */
import { nodeName } from '../../shared/client/diagnosis.ts';
import { portAddresses, portsOfService } from '../../shared/client/published-ports.ts';
import { isEngineNode, MESH_PLUGIN } from '../../shared/model/engines.ts';
import { routesOf } from '../../shared/model/http-routes.ts';
import { entryNodeTest, trustedProxiesOf } from '../../shared/model/https-settings.ts';
import { isPublicListener } from '../../shared/model/public-addresses.ts';
import type { Route } from '../../shared/model/route-syntax.ts';
import type { EntryNode } from '../../shared/wire/gen/edge.ts';
import type { Node, Service } from '../../shared/wire/gen/objects.ts';
import type { BlockedPort, NodePorts } from '../../shared/wire/gen/routes.ts';
import { NodeSpecAvailability } from '../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  type PortConfig,
  PortConfigProtocol,
  PortConfigPublishMode,
} from '../../shared/wire/gen/types.ts';
import type { View } from '../store/view.ts';
import { firewallCommand, portsText } from './firewall-commands.ts';
import type { Finding } from './source.ts';

type Host = { readonly node: Node; readonly blocked: ReadonlyMap<string, BlockedPort> };

/** The ports to open on one of the hosts that block them. */
type Block = { readonly hosts: readonly Host[]; readonly ports: readonly BlockedPort[] };

const keyOf = (port: number, protocol: number = PortConfigProtocol.TCP): string =>
  `${port}/${protocol}`;

/** A node that is down may be the one that clients use, and may still serve them. */
const mayServe = (node: Node): boolean =>
  (node.status.state !== NodeStatusState.DOWN ||
    node.spec.availability !== NodeSpecAvailability.DRAIN) &&
  (isEngineNode(node) ||
    node.description?.engine?.plugins.some(({ type }) => type === MESH_PLUGIN) === true);

/** @param scheme undefined if clients may use either */
function routeBlock(
  entryHosts: readonly Host[],
  reported: readonly EntryNode[],
  scheme: string | undefined,
): Block | undefined {
  const listeners = new Map(reported.map((each) => [each.nodeId, each.listeners]));
  const hosts: Host[] = [];
  let ports: BlockedPort[] | undefined;
  for (const host of entryHosts) {
    const all = listeners.get(host.node.id);
    if (all === undefined) return undefined;
    if (all.length === 0) continue;
    const own = all.filter((listener) => listener.scheme === scheme);
    if ((own.length > 0 ? own : all).some(({ port }) => !host.blocked.has(keyOf(port))))
      return undefined;
    hosts.push(host);
    ports ??= all.flatMap(({ port }) => host.blocked.get(keyOf(port)) ?? []);
  }
  return ports && { hosts, ports };
}

function adviceOf({ hosts, ports }: Block, use: string, alternative: string): string {
  const name = hosts[0] && nodeName(hosts[0].node);
  const others = hosts.length > 1 ? ` and ${hosts.length - 1} more` : '';
  return (
    `the firewall on ${name}${others} blocks port ${portsText(ports)}${use}. ` +
    `To open it to everyone, run "${firewallCommand('allow', ports)}" there. ` +
    `If it is meant to be private, ${alternative}run "${firewallCommand('deny', ports)}"`
  );
}

export class Firewalls {
  readonly #hosts: readonly Host[] = [];
  readonly #http: Block | undefined;
  readonly #https: Block | undefined;

  constructor(view: View, reported: readonly NodePorts[], entryNodes: readonly EntryNode[]) {
    if (reported.every(({ blocked }) => blocked.length === 0)) return;
    const byNode = new Map(reported.map(({ nodeId, blocked }) => [nodeId, blocked]));
    this.#hosts = [...view.nodes.all()].filter(mayServe).map((node) => ({
      node,
      blocked: new Map(byNode.get(node.id)?.map((one) => [keyOf(one.port, one.protocol), one])),
    }));
    const [cluster] = view.clusters.all();
    const isEntry = cluster === undefined ? () => true : entryNodeTest(cluster.spec);
    const entryHosts = this.#hosts.filter(({ node }) => !isEngineNode(node) && isEntry(node));
    // A load balancer in front may use either scheme.
    const hasProxy = cluster !== undefined && trustedProxiesOf(cluster.spec).length > 0;
    this.#http = routeBlock(entryHosts, entryNodes, hasProxy ? undefined : 'http');
    this.#https = routeBlock(entryHosts, entryNodes, hasProxy ? undefined : 'https');
  }

  ofRoute({ tls }: Route): Block | undefined {
    return tls === 'off' ? this.#http : this.#https;
  }

  ofPort(service: Service, port: PortConfig): BlockedPort | undefined {
    const key = keyOf(port.publishedPort, port.protocol);
    const first = this.#hosts[0]?.blocked.get(key);
    if (first === undefined || port.publishMode !== PortConfigPublishMode.INGRESS) return undefined;
    const isPublic = portAddresses(service, port).some(isPublicListener);
    return isPublic && this.#hosts.every(({ blocked }) => blocked.has(key)) ? first : undefined;
  }

  findingOf(service: Service): Finding | undefined {
    const [routes] = routesOf(service.spec.annotations.labels).flatMap(
      (route) => this.ofRoute(route) ?? [],
    );
    const ports = portsOfService(service).flatMap((port) => this.ofPort(service, port) ?? []);
    const advice = routes === undefined ? [] : [adviceOf(routes, ', which its routes need', '')];
    if (ports.length > 0)
      advice.push(adviceOf({ hosts: this.#hosts, ports }, '', 'publish it on 127.0.0.1, or '));
    if (advice.length === 0) return undefined;
    const command = firewallCommand('allow', routes?.ports ?? ports);
    return { code: 'port-blocked', reason: advice.join('; '), command };
  }
}
