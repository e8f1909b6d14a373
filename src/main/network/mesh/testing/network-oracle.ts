/** What a node's network table must contain, computed from the whole store without an index or a journal. */
import { engineOutageOf } from '../../../../shared/model/nodes/engine-outage.ts';
import {
  servesVirtualIps,
  tunnelAddress,
  wireGuardKey,
} from '../../../../shared/model/nodes/engines.ts';
import type { MachineTable } from '../../../../shared/model/networks/machine-table.ts';
import {
  namedAttachments,
  reportedIdentity,
} from '../../../../shared/model/networks/named-places.ts';
import { isEncrypted } from '../../../../shared/model/networks/networks.ts';
import { isUnresponsive } from '../../../../shared/model/nodes/node-status.ts';
import { attachmentTask } from '../../../../shared/model/networks/virtual-ip-table.ts';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import type { Node, Task } from '../../../../shared/wire/gen/objects.ts';
import {
  NeighbourPlace,
  NeighbourTask,
  WireGuardPeer,
} from '../../../../shared/wire/gen/routes.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';

type Machine = { address: string; wireguard: WireGuardPeer | undefined; tasks: string[] };

/** By network; tasks and services are sorted. */
type Contents = {
  own: WireGuardPeer | undefined;
  machines: Record<string, Record<string, Machine>>;
  local: Record<string, { tasks: string[]; services: string[] }>;
};

const lines = (tasks: readonly NeighbourTask[]): string[] =>
  tasks.map((task) => JSON.stringify(NeighbourTask.create(task))).toSorted();

export function contentsOf(table: MachineTable, networkIds: readonly string[]): Contents {
  const { own, virtualIps } = table;
  const contents: Contents = { own, machines: {}, local: {} };
  for (const networkId of networkIds) {
    const machines = table
      .machines(networkId)
      .map(({ id, address, wireguard, tasks }) => [
        id,
        { address, wireguard, tasks: lines(tasks) },
      ]);
    if (table.has(networkId)) contents.machines[networkId] = Object.fromEntries(machines);
    const services = virtualIps.services(networkId).map((one) => `${one.name} ${one.address}`);
    if (virtualIps.networks().includes(networkId) || services.length > 0)
      contents.local[networkId] = {
        tasks: lines(virtualIps.local(networkId)),
        services: services.toSorted(),
      };
  }
  return contents;
}

/** A task on one network. */
type Placed = { task: Task; node: Node; place: NeighbourPlace; isEncrypted: boolean };

const hostOf = (node: Node | undefined): string =>
  node?.description?.engine?.plugins.find(({ type }) => type === FACTS.host)?.name ?? '';

const hasTunnel = (node: Node): boolean => tunnelAddress(node) !== undefined;

function placedTasks(view: View): Placed[] {
  return [...view.tasks.all()].flatMap((row) => {
    const [task, node] = [row.toTask(), view.nodes.get(row.nodeId)];
    if (!node || row.state < TaskState.ASSIGNED || row.state > TaskState.RUNNING) return [];
    return namedAttachments(task, reportedIdentity(task, node)).map((place) => ({
      task,
      node,
      place,
      isEncrypted: task.networks.some(
        ({ network }) => network?.id === place.networkId && isEncrypted(network.spec),
      ),
    }));
  });
}

function chosenNode(placed: readonly Placed[]): Node | undefined {
  const nodes = placed.map(({ node }) => node).toSorted((a, b) => a.id.localeCompare(b.id));
  return nodes.find((node) => !isUnresponsive(node)) ?? nodes[0];
}

function peerOf(placed: readonly Placed[], host: string): WireGuardPeer {
  const node = chosenNode(placed.filter((one) => one.isEncrypted && hostOf(one.node) === host));
  return WireGuardPeer.create(
    node && {
      address: tunnelAddress(node),
      publicKey: wireGuardKey(node),
      unresponsive: isUnresponsive(node),
    },
  );
}

function localTask({ task, place: { networkId, serviceId, addresses } }: Placed): NeighbourTask {
  const isWanted = task.desiredState === TaskState.RUNNING;
  const isCompose = 'com.skein.defaults' in task.serviceAnnotations.labels;
  return NeighbourTask.create({
    id: task.id,
    healthy: isWanted && task.status.state === TaskState.RUNNING,
    starting: isWanted && isCompose && task.status.state === TaskState.STARTING,
    places: [NeighbourPlace.create({ networkId, serviceId, addresses })],
  });
}

function remoteTask(placed: Placed, withdrawn: ReadonlySet<string>): NeighbourTask {
  const { id, healthy, starting } = localTask(placed);
  const isLost = isUnresponsive(placed.node);
  const lastResort = isLost || engineOutageOf(placed.node.description) !== undefined;
  return {
    id,
    healthy: healthy && !isLost && !withdrawn.has(id),
    starting: starting && !lastResort && !withdrawn.has(id),
    lastResort,
    abandoned: isLost && placed.task.desiredState > TaskState.RUNNING,
    places: [placed.place],
  };
}

const attachmentsOf = (nodes: readonly Node[], host: string, networkId: string): NeighbourTask[] =>
  nodes
    .flatMap((node) => (hostOf(node) === host ? node.attachments : []))
    .filter(({ network }) => network?.id === networkId)
    .map(({ addresses: [cidr = ''] }) => attachmentTask(networkId, cidr.split('/')[0] ?? ''));

const byNetwork = (placed: readonly Placed[]) =>
  Map.groupBy(placed, ({ place }) => place.networkId);

/** It knows no paused tasks and no failovers. */
export function expectedContents(
  view: View,
  nodeId: string,
  withdrawn: ReadonlySet<string>,
): Contents {
  const contents: Contents = { own: undefined, machines: {}, local: {} };
  const [self, nodes, all] = [view.nodes.get(nodeId), [...view.nodes.all()], placedTasks(view)];
  if (self === undefined) return contents;
  const here = hostOf(self);
  const sent = all.filter(
    (one) => hasTunnel(one.node) && (!one.isEncrypted || wireGuardKey(one.node) !== undefined),
  );
  if (hasTunnel(self) && wireGuardKey(self) !== undefined) contents.own = peerOf(sent, here);
  for (const [networkId, onNetwork] of byNetwork(hasTunnel(self) ? sent : [])) {
    const hosts = Map.groupBy(onNetwork, ({ node }) => hostOf(node));
    if (!hosts.delete(here)) continue;
    const machines: Record<string, Machine> = (contents.machines[networkId] = {});
    for (const [host, placed] of hosts) {
      const wireguard = placed.some((one) => one.isEncrypted) ? peerOf(sent, host) : undefined;
      const address = wireguard?.address ?? tunnelAddress(chosenNode(placed) ?? self) ?? '';
      const attachments = attachmentsOf(nodes.filter(hasTunnel), host, networkId);
      const tasks = lines([...placed.map((one) => remoteTask(one, withdrawn)), ...attachments]);
      machines[host] = { address, wireguard, tasks };
    }
  }
  const local = all.filter(({ node }) => hostOf(node) === here && servesVirtualIps(node));
  for (const [networkId, placed] of byNetwork(servesVirtualIps(self) ? local : [])) {
    const attachments = attachmentsOf(nodes.filter(servesVirtualIps), here, networkId);
    const services = [...view.services.all()].flatMap(({ spec, endpoint }) =>
      (endpoint?.virtualIps ?? [])
        .filter((one) => one.networkId === networkId)
        .map(({ addr }) => `${spec.annotations.name} ${addr.split('/')[0]}`),
    );
    const tasks = lines([...placed.map(localTask), ...attachments]);
    contents.local[networkId] = { tasks, services: services.toSorted() };
  }
  return contents;
}
