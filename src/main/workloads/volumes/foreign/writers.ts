/** Matches the data of services with the containers that nodes have reported (FOR2, FOR3). */
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import {
  type Claimant,
  type DataUse,
  declaredSpecData,
} from '../../../../shared/model/data/data.ts';
import {
  foreignWriterText,
  sharesWrites,
  stopCommand,
} from '../../../../shared/stack/foreign-data.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import type { ForeignContainer, ForeignWriter } from '../../../../shared/wire/gen/volumes.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf } from '../bindings.ts';
import type { VolumeInventory } from '../inventory.ts';
import { knownDataUses } from '../locate.ts';
import { isSameMachine, nodesOfMachine } from '../machines.ts';
import { placeOf } from '../stored.ts';

export type PlacedContainer = ForeignContainer & { readonly node: Node; readonly hostname: string };

/** Running containers first. One on a node that is down counts as stopped, because nobody could stop it. */
export function placedContainers(view: View, inventory: VolumeInventory): PlacedContainer[] {
  return [...(inventory.containers ?? [])]
    .flatMap(([nodeId, containers]) => {
      const node = view.nodes.get(nodeId);
      if (node === undefined) return [];
      return containers.map((container) => ({
        ...container,
        name: printable(container.name),
        isRunning: container.isRunning && node.status.state !== NodeStatusState.DOWN,
        node,
        hostname: placeOf(node).hostname,
      }));
    })
    .toSorted((a, b) => Number(b.isRunning) - Number(a.isRunning));
}

/** The containers with this data. A node that the task's constraints exclude has other data under the same name. */
export function foreignUsersOf(
  containers: readonly PlacedContainer[],
  task: Claimant,
  use: DataUse,
): PlacedContainer[] {
  const matches = constraintTest(task.spec.placement?.constraints ?? []);
  return containers.filter(
    (each) =>
      sharesWrites(each, use, task.serviceAnnotations) &&
      (isClusterWide(use) || matches(each.node)),
  );
}

/** A bound path is `remote` also if it is a plain file, of which each node has its own. */
export const isClusterWide = ({ kind, key }: DataUse): boolean =>
  kind === 'remote' && !key.startsWith('/');

/** The tasks on the containers' hosts, and those that use remote data if a container does. */
function tasksNear(view: View, containers: readonly PlacedContainer[]): readonly TaskRow[] {
  const nodeIds = [...new Set(containers.map(({ node }) => node.id))];
  const local = nodeIds
    .flatMap((id) => nodesOfMachine(view, id))
    .flatMap(({ id }) => view.tasks.byNode(id));
  if (!containers.some(({ mounts }) => mounts.some(({ kind }) => kind === 'remote'))) return local;
  const remote = [...view.services.all()]
    .filter(({ spec }) => declaredSpecData(spec).some(isClusterWide))
    .flatMap(({ id }) => view.tasks.byService(id));
  return [...local, ...remote];
}

/** For each service, one container that writes to the data of a running task. */
export function foreignWriters(view: View, inventory: VolumeInventory): ForeignWriter[] {
  const containers = placedContainers(view, inventory).filter(({ isRunning }) => isRunning);
  const found = new Map<string, ForeignWriter>();
  for (const row of tasksNear(view, containers)) {
    const { id, serviceId, nodeId, state } = row;
    if (state !== TaskState.RUNNING || found.has(serviceId)) continue;
    const task = claimantOf(row);
    for (const use of knownDataUses(view, task)) {
      const writer = containers.find(
        (each) =>
          (use.kind === 'anonymous'
            ? each.mounts.some(({ taskId }) => taskId === id)
            : sharesWrites(each, use, task.serviceAnnotations)) &&
          (isClusterWide(use) || isSameMachine(view, nodeId, each.node.id)),
      );
      if (writer === undefined) continue;
      const reason = foreignWriterText(writer, use, writer.hostname);
      found.set(serviceId, { serviceId, reason, command: stopCommand(writer) });
    }
  }
  return [...found.values()];
}
