/** What `skein service ps` says of how a service is reached, where that is not as its tasks look. */
import { HOST_PLUGIN, RUNTIME_PLUGIN } from '../../../shared/lanes/placement.ts';
import { tunnelAddress } from '../../../shared/model/engines.ts';
import { isEncrypted } from '../../../shared/model/networks.ts';
import type { Node, Service } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../present/tasks.ts';
import { type PortMesh, portsOfService, servedPortText } from './port-mesh.ts';

/** Lines, each with its end. */
export function reachNotes(service: Service, rows: readonly TaskRow[], mesh: PortMesh): string {
  const { name } = service.spec.annotations;
  const running = rows.filter(
    ({ task }) => task.serviceId === service.id && task.status.state === TaskState.RUNNING,
  );
  const notes = portsOfService(service)
    .filter((port) => running.length > 0 && mesh.problemOf(service, port) !== undefined)
    .map((port) => `port ${servedPortText(service, port, mesh)}`);
  const nodes = running.flatMap(({ node }) => node ?? []);
  const networks = running.flatMap(({ task }) => task.networks.filter(isOfCluster));
  const isApart = new Set(nodes.map(hostOf)).size > 1 && nodes.some(runsOurs);
  if (isApart && networks.length > 0 && !nodes.every(hasTunnels)) {
    notes.push(
      'its containers are on several machines, and by name not all of them are found everywhere: ' +
        endsText(nodes),
    );
  } else if (isApart && networks.some(({ network }) => network && isEncrypted(network.spec))) {
    notes.push(
      'its containers are on several machines: on an encrypted network each is found by those of its ' +
        'own alone, as Skein’s workers encrypt nothing between them',
    );
  }
  return notes.map((note) => `${name}: ${note}\n`).join('');
}

type Attachment = TaskRow['task']['networks'][number];

const isOfCluster = ({ network, addresses }: Attachment): boolean =>
  network?.spec.ingress === false && addresses.length > 0;

const names = (nodes: readonly Node[]): string =>
  [...new Set(nodes.map(({ id, description }) => description?.hostname || id))].join(', ');

/** Which nodes' networks end at their own machine, or are an engine's. */
function endsText(nodes: readonly Node[]): string {
  const engines = nodes.filter((node) => !runsOurs(node));
  const ending = nodes.filter((node) => runsOurs(node) && !hasTunnels(node));
  return [
    ...(ending.length > 0 ? [`the networks of ${names(ending)} end there`] : []),
    ...(engines.length > 0
      ? [`stock engines (${names(engines)}) have theirs among themselves`]
      : []),
  ].join('; ');
}

const hasTunnels = (node: Node): boolean => tunnelAddress(node) !== undefined;

const pluginOf = ({ description }: Node, type: string): string | undefined =>
  description?.engine?.plugins.find((plugin) => plugin.type === type)?.name;

const runsOurs = (node: Node): boolean => pluginOf(node, RUNTIME_PLUGIN) === 'docker';

const hostOf = (node: Node): string => pluginOf(node, HOST_PLUGIN) ?? node.id;
