/** Keeps data that has no node yet with the other data of its group (DATA4). */
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import {
  connectsServices,
  groupNameOf,
  nodesOfGroup,
} from '../../../../shared/model/data/data-groups.ts';
import {
  type Claimant,
  claimantOfSlot,
  type DataUse,
  isSameData,
  possibleDataUses,
} from '../../../../shared/model/data/data.ts';
import { replicasShare } from '../../../../shared/model/data/data-sharing.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { View } from '../../../cluster/store/view.ts';
import { groupMembersOf } from '../../../workloads/volumes/host-groups.ts';
import { knownDataUses, locatorOf, policyOf } from '../../../workloads/volumes/locate.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { nodesUsing } from './file-pin.ts';
import { NO_PIN, type Pin } from './pin.ts';

/** With the single files that no container has written yet. */
const usesOf = (view: View, task: Claimant): readonly DataUse[] => [
  ...knownDataUses(view, task).filter(({ kind }) => kind !== 'file'),
  ...possibleDataUses(task).filter(({ kind }) => kind === 'file'),
];

/** For a task that no record keeps on a node. */
export function groupPinOf(view: View, task: Claimant): Pin {
  const service = view.services.get(task.serviceId);
  if (service === undefined || groupNameOf(service.spec) === undefined) return NO_PIN;
  const data = groupMembersOf(view, service).flatMap((member) => {
    const owner = claimantOfSlot(member, 1);
    const locate = locatorOf(view, owner);
    return usesOf(view, owner)
      .filter((use) => use.file === undefined || replicasShare(member.spec, use))
      .map((use) => ({ use, ...locate(use) }));
  });
  const uses = usesOf(view, task).filter(
    (use) =>
      connectsServices(use) &&
      replicasShare(service.spec, use, policyOf(view, use)) &&
      !data.some((other) => other.use.kind === 'remote' && isSameData(other.use, use)),
  );
  const available = [...view.nodes.all()].filter(isAvailable);
  const forTask = available.filter(constraintTest(task.spec.placement?.constraints ?? []));
  const forGroup = nodesOfGroup(service.spec, available);
  const homesAmong = (nodes: readonly Node[], found: typeof data): Node[][] =>
    found.map(({ home }) => nodes.filter(({ id }) => isSameMachine(view, home?.nodeId ?? '', id)));
  const staying = data.filter(({ stays }) => stays);
  // A reader of a parent directory needs the data below it, even if constraints keep the group apart.
  const reached = staying.filter((other) => uses.some((use) => isSameData(use, other.use)));
  // A file has no recorded node until a task has changed it.
  const files = data.flatMap(({ use: { file } }) => file ?? []);
  const withFiles = new Set(nodesUsing(view, service, files).map(({ id }) => id));
  const near = [
    ...homesAmong(forTask, reached),
    ...homesAmong(forGroup, [...staying, ...data]),
    forGroup.filter(({ id }) => withFiles.has(id)),
    forGroup,
  ].find(({ length }) => length > 0);
  const [own] = uses;
  if (own === undefined || near === undefined) return NO_PIN;
  const words = CAUSE_WORDS[own.kind === 'volume' || own.kind === 'file' ? own.kind : 'directory'];
  const lead = `${words}${own.name}, which must be on the node of the services that share data with this one`;
  return { ...NO_PIN, homes: near.map(({ id }) => id).toSorted(), lead };
}
