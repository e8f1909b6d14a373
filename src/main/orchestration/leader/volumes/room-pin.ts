/** Starts a group on a node that has room for the members that a deploy has yet to create (DATA25). */
import { GROUP_RESERVATIONS_LABEL } from '../../../../shared/model/data/data-groups.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf } from '../../../workloads/volumes/bindings.ts';
import { groupMembersOf } from '../../../workloads/volumes/host-groups.ts';
import { homesOf } from './data-pin.ts';
import { narrow, type Pin } from './pin.ts';
import type { CanTake } from './stack-pin.ts';

/** It chooses only among the nodes that can take the task, so it never makes a task wait. */
export function withGroupRoom(view: View, row: TaskRow, pin: Pin, canTake: CanTake): Pin {
  const service = view.services.get(row.serviceId);
  const label = service?.spec.annotations.labels[GROUP_RESERVATIONS_LABEL];
  if (service === undefined || label === undefined) return pin;
  if ((pin.preferred ?? homesOf(view, claimantOf(row))) !== undefined) return pin;
  const [nanoCpus = 0, memoryBytes = 0] = label.split(',').map(Number);
  const members = new Set(groupMembersOf(view, service).map(({ id }) => id));
  const hasRoom = (node: Node, amount: 'nanoCpus' | 'memoryBytes', wanted: number): boolean =>
    wanted === 0 ||
    view.tasks
      .byNode(node.id)
      .filter(({ serviceId, state }) => !members.has(serviceId) && state <= TaskState.RUNNING)
      .reduce(
        (sum, other) => sum + (other.shared().spec.resources?.reservations?.[amount] ?? 0),
        wanted,
      ) <= (node.description?.resources?.[amount] ?? 0);
  const fits = canTake(view);
  const roomy = [...view.nodes.all()]
    .filter((node) => pin.homes?.includes(node.id) !== false)
    .filter(
      (node) => hasRoom(node, 'nanoCpus', nanoCpus) && hasRoom(node, 'memoryBytes', memoryBytes),
    )
    .filter((node) => fits(node, [{ service, slot: row.slot }]));
  const lead = pin.lead || 'it starts on a node with room for the services that stay with it';
  return roomy.length === 0 ? pin : narrow(pin, roomy.map(({ id }) => id).toSorted(), lead);
}
