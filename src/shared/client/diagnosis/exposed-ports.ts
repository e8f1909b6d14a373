/** Ports that admit clients which Docker would keep out. A plan and the problem list share this rule (MNG35, PRB95). */
import { hasComposeDefaults } from '../../model/compose-defaults.ts';
import { ALL_ADDRESSES, defaultAddresses } from '../../model/networks/default-address.ts';
import { closingTarget, DOCKER_USER, type MappedPort } from '../../model/networks/docker-user.ts';
import { portLabel, protocolWord, portAddresses } from '../../model/networks/port-options.ts';
import { isLoopback } from '../../model/nodes/engines.ts';
import { labelledRoutes } from '../../model/routes/http-routes.ts';
import type { Node } from '../../wire/gen/objects.ts';
import type { DockerUserRules, NodePorts } from '../../wire/gen/routes.ts';
import type { NetworkSpec, ServiceSpec } from '../../wire/gen/specs.ts';
import {
  type PortConfig,
  PortConfigProtocol,
  PortConfigPublishMode,
} from '../../wire/gen/types.ts';
import { nodeName, skeinCommand } from './diagnosis.ts';

export type Hosts = {
  readonly nodes: readonly Node[];
  readonly reported: readonly NodePorts[];
  readonly networkOf: (id: string) => NetworkSpec | undefined;
};

export type Exposure = { readonly reason: string; readonly command: string };

export const portName = ({ publishedPort, targetPort, protocol }: MappedPort): string =>
  `${publishedPort === 0 ? `the port for ${targetPort}` : `port ${publishedPort}`}/${protocolWord(protocol)}`;

/** Docker publishes a port with `mode: host` itself, so its rules apply. */
export const isOpenInMesh = (spec: ServiceSpec, port: PortConfig): boolean =>
  port.publishMode === PortConfigPublishMode.INGRESS &&
  !portAddresses({ spec }, port).every(isLoopback);

/** An input chain cannot jump to a forward chain. A node's own text reaches a command only if it is a plain name. */
function forwardBypassOf(node: Node, reported: string, port: MappedPort): Exposure {
  const chain = /^\w+ [\w.-]+ [\w.-]+$/.test(reported) ? reported : 'FAMILY TABLE CHAIN';
  const [protocol, number] = [protocolWord(port.protocol), port.publishedPort || 'PORT'];
  const close = `nft 'table inet published { chain input { type filter hook input priority 0; iif != lo ${protocol} dport ${number} drop; }; }'`;
  const exempt = `nft insert rule ${chain} meta l4proto ${protocol} ct original proto-dst ${number} accept`;
  const reason =
    `${portName(port)} on ${nodeName(node)} admits clients that the forward chain ${chain} drops. ` +
    `Drop them in an input chain too, or close it to all other hosts with "${close}" there. If it is meant to be public, run "${exempt}"`;
  return { reason, command: `nft list chain ${chain}` };
}

function bypassOf(node: Node, rules: DockerUserRules, port: MappedPort): Exposure | [] {
  const target = closingTarget(rules, port);
  if (target === undefined) return [];
  if (rules.forwardChain) return forwardBypassOf(node, rules.forwardChain, port);
  const program = `${rules.ipv6 ? 'ip6tables' : 'iptables'}${rules.legacy ? '-legacy' : ''}`;
  const [protocol, number] = [protocolWord(port.protocol), port.publishedPort || 'PORT'];
  const command = `${program} -I INPUT ! -i lo -p ${protocol} --dport ${number} -j ${target}`;
  const exempt = `${program} -I ${DOCKER_USER} -p ${protocol} -m conntrack --ctorigdstport ${number} -j RETURN`;
  const effect = target === DOCKER_USER ? 'apply that chain to it' : 'close it to all other hosts';
  const reason =
    `${portName(port)} on ${nodeName(node)} admits clients that the firewall chain ${DOCKER_USER} drops. ` +
    `To ${effect}, run "${command}" there. If it is meant to be public, run "${exempt}"`;
  // A rule that shuts everybody out must not be the line that people paste.
  return { reason, command: target === DOCKER_USER ? command : `${program} -S ${DOCKER_USER}` };
}

function bypassesOf(spec: ServiceSpec, ports: readonly PortConfig[], hosts: Hosts): Exposure[] {
  const hasRoutes = labelledRoutes(spec.annotations.labels).length > 0;
  const all = hosts.reported.flatMap(({ nodeId, dockerUser }) =>
    dockerUser.flatMap((rules) => {
      const node = hosts.nodes.find(({ id }) => id === nodeId);
      if (node === undefined) return [];
      const published = ports.filter(
        (port) =>
          isOpenInMesh(spec, port) &&
          portAddresses({ spec }, port).some((address) => rules.addresses.includes(address)),
      );
      const routed = (hasRoutes ? rules.routePorts : []).map((port) => ({
        protocol: PortConfigProtocol.TCP,
        publishedPort: port,
        targetPort: port,
      }));
      return [...published, ...routed].flatMap((port) => bypassOf(node, rules, port));
    }),
  );
  // A chain of the family inet is reported for IPv4 and for IPv6.
  return [...new Map(all.map((each) => [each.reason, each])).values()];
}

function networkExposureOf(spec: ServiceSpec, port: PortConfig, hosts: Hosts): Exposure | [] {
  const { name, labels } = spec.annotations;
  const networks = spec.task.networks.flatMap(({ target }) => hosts.networkOf(target) ?? []);
  const command = skeinCommand('service', 'inspect', '--pretty', name);
  if (
    networks.length > 0 &&
    networks.every(({ internal }) => internal) &&
    isOpenInMesh(spec, port)
  ) {
    const reason = `it is only on internal networks, but publishes ${portName(port)}. Deploy the stack again to close it`;
    return { reason, command };
  }
  if (
    !portAddresses({ spec }, port).includes('') ||
    labels[portLabel(port)]?.includes(ALL_ADDRESSES)
  )
    return [];
  const defaults = defaultAddresses(port, networks, hosts.nodes);
  if (defaults.length === 0) return [];
  const reason = `${portName(port)} is open on all addresses, although its network or a Docker Engine sets host_binding_ipv4 (${defaults.join(', ')}). Deploy the stack again to apply that. If it is meant to be public, first give it the address 0.0.0.0`;
  return { reason, command };
}

export const exposuresOf = (
  spec: ServiceSpec,
  ports: readonly PortConfig[],
  hosts: Hosts,
): Exposure[] => [
  ...(hasComposeDefaults(spec.annotations)
    ? ports.flatMap((port) => networkExposureOf(spec, port, hosts))
    : []),
  ...bypassesOf(spec, ports, hosts),
];

/** A problem's reason is limited in length. The next ones are named when these are closed. */
const NAMED_MAX = 2;

export function exposuresText(exposures: readonly Exposure[]): string {
  const named = exposures.slice(0, NAMED_MAX).map(({ reason }) => reason);
  const others = exposures.length - named.length;
  return named.join('; ') + (others > 0 ? `; and ${others} more` : '');
}
