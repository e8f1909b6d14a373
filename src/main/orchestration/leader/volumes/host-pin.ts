/** Keeps the tasks of a group that needs one host together (HOST1, HOST2). */
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { needsOneHost, nodesOfGroup } from '../../../../shared/model/data/data-groups.ts';
import { claimantOfSlot } from '../../../../shared/model/data/data.ts';
import { containerLabelsOf, joinsOf } from '../../../../shared/model/tasks/host-access.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { hasEnded, isWanted } from '../../../../shared/model/states.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability, type TaskSpec } from '../../../../shared/wire/gen/specs.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { volumeLackedBy } from '../../../workloads/volumes/holders.ts';
import { hostGroupOf } from '../../../workloads/volumes/host-groups.ts';
import { nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import { isLost } from '../services/core/tasks.ts';
import { hasAnonymousVolumes, volumeHolderIn } from './anonymous.ts';
import { dataPinOf } from './data-pin.ts';
import { NO_PIN, type Pin } from './pin.ts';

/** The tasks that run, or are about to, on a node that keeps them. */
export const placedTasksOf = (view: View, { id }: Service): readonly TaskRow[] =>
  view.tasks
    .byService(id)
    .filter(
      (row) =>
        row.state >= TaskState.ASSIGNED &&
        isWanted(row) &&
        !hasEnded(row) &&
        !isLost(view.nodes.get(row.nodeId)),
    );

/** Whether replacing the service's tasks on another node loses neither work nor anonymous volumes. */
export const losesNothingElsewhere = (view: View, service: Service): boolean =>
  service.spec.mode?.case === 'replicated' &&
  service.spec.task.restart?.condition !== RestartPolicyRestartCondition.NONE &&
  !hasAnonymousVolumes(view, service);

export const canFollow = (view: View, service: Service): boolean =>
  needsOneHost(service.spec) && losesNothingElsewhere(view, service);

const idsOf = (nodes: readonly Node[]): readonly string[] => nodes.map(({ id }) => id).toSorted();

/** For a task that joins the namespaces of another service: the node of that service's task. */
export function joinPinOf(view: View, spec: TaskSpec): Pin | undefined {
  const [join] = joinsOf(containerLabelsOf(spec));
  if (join === undefined) return undefined;
  const other = view.services.byName(join.service);
  const nodeIds = other === undefined ? [] : placedTasksOf(view, other).map((row) => row.nodeId);
  const homes = [...new Set(nodeIds)].toSorted();
  const problem = homes.length > 0 ? '' : `${CAUSE_WORDS.dependency}${join.service} to start`;
  const lead = `it must run on the node of service ${join.service}, whose namespace it shares`;
  return { ...NO_PIN, homes, lead, problem };
}

/** The pin of the first member that has data on a node. Those that join this service cannot run without it. */
function pinOfData(view: View, service: Service, members: readonly Service[]): Pin | undefined {
  const joins = ({ spec }: Service): boolean =>
    joinsOf(containerLabelsOf(spec.task)).some(
      (join) => join.service === service.spec.annotations.name,
    );
  // The group stays with a task that an older version has started without its volume.
  const runsElsewhere = (member: Service): boolean =>
    placedTasksOf(view, member).some(
      ({ nodeId }) => volumeLackedBy(view, claimantOfSlot(member, 1), nodeId) !== undefined,
    );
  return [...members.filter(joins), ...members]
    .values()
    .filter((member) => !runsElsewhere(member))
    .map((member) => dataPinOf(view, claimantOfSlot(member, 1)))
    .find(({ homes }) => homes !== undefined);
}

/** The node of the oldest task, among those that cannot follow the others if there are any. */
function nodeOfTasks(
  view: View,
  members: readonly Service[],
  suitable: readonly Node[],
): string | undefined {
  const active = new Set(
    idsOf(suitable.filter(({ spec }) => spec.availability === NodeSpecAvailability.ACTIVE)),
  );
  const oldestOf = (services: readonly Service[]): TaskRow | undefined =>
    services
      .flatMap((member) => placedTasksOf(view, member))
      .filter(({ nodeId }) => active.has(nodeId))
      .toSorted((a, b) => a.createdAtMs - b.createdAtMs || (a.id < b.id ? -1 : 1))[0];
  return (oldestOf(members.filter((member) => !canFollow(view, member))) ?? oldestOf(members))
    ?.nodeId;
}

/** For a task that has no data on a node. Undefined if constraints keep it apart from its group. */
export function hostPinOf(view: View, service: Service): Pin | undefined {
  const members = hostGroupOf(view, service);
  if (members.length === 0) return undefined;
  const ofData = pinOfData(view, service, members);
  if (ofData !== undefined) {
    const matches = constraintTest(service.spec.task.placement?.constraints ?? []);
    const homes = (ofData.homes ?? []).flatMap((id) => view.nodes.get(id) ?? []);
    return ofData.problem !== '' || homes.some(matches) ? ofData : undefined;
  }
  const suitable = nodesOfGroup(service.spec, view.nodes.all());
  if (suitable.length === 0) return undefined;
  const lead = `it must run on one node with the other tasks of group ${members[0]?.spec.annotations.name}`;
  const nodeId = nodeOfTasks(view, members, suitable);
  if (nodeId !== undefined) return { ...NO_PIN, homes: idsOf(nodesOfMachine(view, nodeId)), lead };
  const holders = members.map((each) => volumeHolderIn(view, each, view.tasks.byService(each.id)));
  const preferred = holders
    .flatMap((row) => suitable.find(({ id }) => id === row?.nodeId) ?? [])
    .find(isAvailable)?.id;
  // A group that restarts as a whole returns to its anonymous volumes.
  return {
    ...NO_PIN,
    ...(preferred === undefined ? { homes: idsOf(suitable), lead } : { preferred }),
  };
}
