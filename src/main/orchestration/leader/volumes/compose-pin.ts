/** Sends a task that is new to its data to the node on which Docker Compose or another container has that data (FOR2). */
import { concurrencyOf, replicasShare } from '../../../../shared/model/data/data-sharing.ts';
import { dataText } from '../../../../shared/model/data/data.ts';
import {
  foreignWaitText,
  isOfSameProject,
  waitWordsFor,
} from '../../../../shared/stack/foreign-data.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf } from '../../../workloads/volumes/bindings.ts';
import { firstUsesOf } from './first-use.ts';
import {
  foreignUsersOf,
  isClusterWide,
  placedContainers,
} from '../../../workloads/volumes/foreign/writers.ts';
import type { VolumeInventory } from '../../../workloads/volumes/inventory.ts';
import { locatorOf, policyOf } from '../../../workloads/volumes/locate.ts';
import { nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import { narrow, nowhere, type Pin } from './pin.ts';
import { groupNameOf } from '../../../../shared/model/data/data-groups.ts';

/** @param pin what the records of the task's data allow */
export function withComposeData(
  view: View,
  inventory: VolumeInventory,
  row: TaskRow,
  pin: Pin,
): Pin {
  const containers = placedContainers(view, inventory);
  const spec = view.services.get(row.serviceId)?.spec;
  if (containers.length === 0 || spec === undefined) return pin;
  const task = claimantOf(row);
  const locate = locatorOf(view, task);
  let narrowed = pin;
  for (const use of firstUsesOf(view, row)) {
    const users = foreignUsersOf(containers, task, use);
    const own = users.find((each) => isOfSameProject(each, spec.annotations));
    if (isClusterWide(use)) {
      const writer = users.find(({ isRunning }) => isRunning);
      if (writer !== undefined) return nowhere(foreignWaitText(writer, use, writer.hostname));
      continue;
    }
    const user = own ?? users[0];
    const isOnOneNode = concurrencyOf(spec) <= 1 || replicasShare(spec, use, policyOf(view, use));
    if (user === undefined || !isOnOneNode || locate(use).home !== undefined) continue;
    const lead = `${waitWordsFor(user)}container ${user.name} has ${dataText(use)} on node ${user.hostname}`;
    const ids = nodesOfMachine(view, user.node.id)
      .filter(isAvailable)
      .map(({ id }) => id);
    const there = narrow({ ...narrowed, preferred: undefined }, ids, lead);
    if (there.problem === '') narrowed = there;
    else if (user === own || user.isRunning) {
      const why = isAvailable(user.node)
        ? "but the task's other data is elsewhere"
        : 'which is down, drained or paused. The task starts when that node is available';
      return nowhere(
        `${lead}, ${why}. To start without that data, exclude that node with a placement constraint`,
      );
    }
  }
  if (groupNameOf(spec) === undefined) return narrowed;
  // The first service of a group chooses the node for the others, whose data Compose may have.
  const near = narrowed.homes?.filter((id) =>
    containers.some((each) => each.node.id === id && isOfSameProject(each, spec.annotations)),
  );
  return near === undefined || near.length === 0 ? narrowed : { ...narrowed, homes: near };
}
