/** Finds the task on a drained node that may keep running until its replacement serves (SVC95). */
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { isDrained, isWanted } from '../../../../shared/model/states.ts';
import { isServing } from '../../../../shared/model/tasks/task-condition.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { isOfPreview } from '../../../workloads/previews/stored.ts';
import { hostGroupOf } from '../../../workloads/volumes/host-groups.ts';
import type { Leaving, Order } from './core/move.ts';
import type { Rules } from './core/rules.ts';
import { findsNoNode, newestFirst } from './core/tasks.ts';
import type { SlotVolumes } from './core/volume-wait.ts';
import { mustStopFirst } from './default-order.ts';
import type { GroupPulls } from './group-pulls.ts';
import type { Predecessors } from './predecessors.ts';

type Slot = {
  readonly service: Service;
  readonly rules: Rules;
  readonly rows: readonly TaskRow[];
  readonly volumes: SlotVolumes | undefined;
};

type Sources = { readonly predecessors: Predecessors; readonly groupPulls: GroupPulls };

export function leavingIn(
  view: View,
  slot: Slot,
  { predecessors, groupPulls }: Sources,
): Leaving | undefined {
  const { service, rules, rows, volumes } = slot;
  if (rules.isGlobal || rules.isJob || !hasComposeDefaults(service.spec.annotations))
    return undefined;
  if (!rows.some(({ nodeId }) => isDrained(view.nodes.get(nodeId)))) return undefined;
  const row = newestFirst(rows).findLast((each) => isServing(each, view.nodes.get(each.nodeId)));
  const node = row && view.nodes.get(row.nodeId);
  if (row === undefined || node === undefined || !isDrained(node)) return undefined;
  // A task whose volumes are being moved changes node together with them.
  if (volumes?.outlastsDrain(row) === true || volumes?.mustStop(row) === true) return undefined;
  const isExpendable = isOfPreview(view, service);
  if (hostGroupOf(view, service).length > 1) {
    const groupFailure = isExpendable ? undefined : groupPulls.obstacle(view, service);
    if (groupFailure === undefined) return undefined;
    return { row, order: () => undefined, isExpendable, groupFailure };
  }
  const order = (): Order | undefined => {
    if (mustStopFirst(view, service, [row])) return { startsFirst: false };
    const asInUpdate = predecessors.orderOf(slot, row, node);
    const waits =
      asInUpdate?.startsFirst === false &&
      predecessors.leavesLast(row, node) &&
      awaitsOtherReplica(view, row);
    return waits ? undefined : asInUpdate;
  };
  return { row, order, isExpendable };
}

/** Whether to wait for another replica: none serves on an undrained node yet, but one may soon. */
function awaitsOtherReplica(view: View, { serviceId, slot }: TaskRow): boolean {
  const others = view.tasks
    .byService(serviceId)
    .filter((row) => row.slot !== slot && isWanted(row));
  const servesElsewhere = (row: TaskRow): boolean => {
    const node = view.nodes.get(row.nodeId);
    return isServing(row, node) && !isDrained(node);
  };
  return !others.some(servesElsewhere) && !others.every(findsNoNode);
}
