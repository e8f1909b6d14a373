/** Why running tasks of a service cannot reach each other on its networks. */
import { tunnelAddress, wireGuardKey } from '../../model/nodes/engines.ts';
import { isEncrypted } from '../../model/networks/networks.ts';
import type { Node, Service } from '../../wire/gen/objects.ts';
import { type Diagnosis, nodeNames, serviceObject, skeinCommand } from './diagnosis.ts';
import type { TaskRow } from '../lists.ts';
import { factOf, FACTS } from '../../model/nodes/facts.ts';

/** @param running the service's running tasks */
export function diagnoseNetworks(service: Service, running: readonly TaskRow[]): Diagnosis[] {
  const message = splitOf(
    running.flatMap(({ node }) => node ?? []),
    running.flatMap(({ task }) => task.networks),
  );
  if (message === undefined) return [];
  const command = skeinCommand('node', 'ls');
  return [{ code: 'network-split', object: serviceObject(service), message, command }];
}

const areApart = (nodes: readonly Node[]): boolean =>
  nodes.some(runsOurs) && new Set(nodes.map(hostOf)).size > 1;

/** False if `splitOf` finds nothing for any of these nodes, whatever the networks. */
export const maySplit = (nodes: readonly Node[]): boolean =>
  areApart(nodes) && !nodes.every((node) => hasTunnels(node) && wireGuardKey(node) !== undefined);

/** Why tasks on these nodes, with these attachments, cannot all reach each other. */
export function splitOf(
  nodes: readonly Node[],
  attachments: readonly Attachment[],
): string | undefined {
  const networks = attachments.filter(isOfCluster);
  if (!areApart(nodes) || networks.length === 0) return undefined;
  if (!nodes.every(hasTunnels)) {
    return (
      'the containers of its network are on several hosts, and some cannot reach each other by service name: ' +
      endsText(nodes)
    );
  }
  if (!networks.some(({ network }) => network && isEncrypted(network.spec))) return undefined;
  const lacking = nodes.filter((node) => wireGuardKey(node) === undefined);
  if (lacking.length === 0) return undefined;
  return `its encrypted network does not connect all of its hosts: WireGuard is not available on ${nodeNames(lacking)}`;
}

type Attachment = TaskRow['task']['networks'][number];

const isOfCluster = ({ network, addresses }: Attachment): boolean =>
  network?.spec.ingress === false && addresses.length > 0;

/** Which nodes' networks end at their own machine, or are an engine's. */
function endsText(nodes: readonly Node[]): string {
  const engines = nodes.filter((node) => !runsOurs(node));
  const ending = nodes.filter((node) => runsOurs(node) && !hasTunnels(node));
  return [
    ...(ending.length > 0
      ? [
          `the networks on ${nodeNames(ending)} do not extend to other hosts, which needs root, a local Docker Engine and an IPv4 address`,
        ]
      : []),
    ...(engines.length > 0
      ? [`Docker Engine nodes (${nodeNames(engines)}) share networks only with each other`]
      : []),
  ].join('; ');
}

const hasTunnels = (node: Node): boolean => tunnelAddress(node) !== undefined;

const runsOurs = (node: Node): boolean => factOf(node, FACTS.runtime) === 'docker';

const hostOf = (node: Node): string => factOf(node, FACTS.host) ?? node.id;
