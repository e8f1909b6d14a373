/**
 * Which data stays together: the volumes and tasks that have to be on one node (VMOV14, VMOV42).
 *
 * A Compose file assumes one host. In a cluster, a local volume is on one node, its *home*, and the
 * tasks that are *bound* to it can run only there. If each volume were placed, moved and copied by
 * itself, a task's two volumes could end up on different nodes. A failover could also bring back a
 * database from one instant and its uploaded files from another. Keeping every stack on one node
 * would avoid that, but then no stack could use a second server. So Skein keeps together only what
 * the file connects, in four kinds of group.
 *
 * A *data group* is a set of services, and decides where new data goes. A deploy connects two
 * services if one writes to a volume or host directory that the other mounts, directly or through
 * further services. Data that all of them only read connects nothing. Services are created one by
 * one, so the deploy stores the group's name, constraints and reservations in each member's labels,
 * and the first task can go to a node that suits them all (shared/model/data/data-groups.ts).
 * Services that share a namespace or a tmpfs volume also *need one host*. If some of them have
 * volumes, the others follow those volumes, and stay on a drained node for as long as they do.
 * A service's own replicas share a volume and its node, unless the spec asks for several nodes, as
 * a global service or a spread preference does (shared/model/data/data-sharing.ts).
 *
 * A *task group* (`taskGroupOf`) is a set of volumes, and is the smallest unit that can move. It
 * has the volumes that one task is bound to, those of every other task that is bound to one of
 * them, and so on, including those of services that need one host with them. Only the modes
 * `follow` (the default, which a drain moves) and `pinned` (which stays) bind a task. The group
 * moves in one operation. Replicas that each have their own volume are in different task groups.
 *
 * A *copy group* (`groupOf`) is what is copied to a standby, moved and failed over together, so
 * that its volumes return to one instant. Without a `copies` block for the stack, it is just the
 * task group. With one, it joins the stack's task groups that are on the same node, even if they
 * share no task, and new volumes under that block start on one node where they can. This is a
 * preference, with three limits:
 *
 * - A task group stays separate if it has a pinned volume or its own copy settings, or if a host
 *   path or a constraint ties it to the node. The others still go together.
 * - If each of those could leave, but no one node could run them all, by their constraints, devices
 *   and reservations, each task group stands alone. Otherwise none of them could leave.
 * - Volumes that are already on different nodes are never moved to form such a group. `doctor
 *   --production` prints the moves.
 *
 * A failover does not wait for an anonymous volume without settings (`failoverGroupOf`).
 *
 * A *capture group* is what a backup reads in one pause of the containers: at least the volumes of
 * one task, if their backup settings agree (../backups/core/groups.ts).
 *
 * Only the data group is stored. The others are computed from the volumes' records and the services
 * whenever they are needed, so they follow each deploy, and a new leader finds the same ones. Once
 * a move or a failover has begun, its members are fixed: they are the records that have its
 * operation's ID (`membersOf`).
 */
import { claimantOfSlot } from '../../../../shared/model/data/data.ts';
import { volumeNameOf } from '../../../../shared/model/data/volume-names.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import { VolumeMode, type VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { bindingsOf, claimantOf, writtenNamesOf } from '../bindings.ts';
import { isSameMachine, nodesOfMachine } from '../machines.ts';
import {
  failoverOf,
  stackCopiedVolumesOf,
  stackOfVolume,
  stackPolicyOf,
  volumeRecords,
} from '../stored.ts';
import { isOperated, type Operated, partIdOf } from './transitions.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { hostGroupOf } from '../host-groups.ts';
import { tiesOf } from '../node-data/binds.ts';
import { fileTiesOf } from '../node-data/file-copies.ts';
import { nodesForAll } from '../../../../shared/model/data/stack-copies.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { mayStayBehind } from '../node-data/kept-volumes.ts';

export type Volume = Stored<VolumeRecord>;

/** A slot whose task is bound to a volume, with all the records that it is bound to. */
export type BoundSlot = {
  readonly service: Service;
  readonly slot: number;
  readonly volumes: readonly Volume[];
};

export function slotsOf(view: View, { id, value }: Volume): readonly BoundSlot[] {
  return value.users.flatMap((user) => {
    const service = view.services.byName(user.service);
    if (service === undefined) return [];
    const isOwn =
      mayStayBehind(view, value) ||
      volumeNameOf(value.source, claimantOfSlot(service, user.slot)).scope === 'slot';
    const rows = isOwn ? [] : view.tasks.byService(service.id);
    const others = rows.filter((row) => row.desiredState < TaskState.REMOVE).map((row) => row.slot);
    return [...new Set([user.slot, ...others])].flatMap((slot) => {
      const volumes = bindingsOf(view, claimantOfSlot(service, slot)).flatMap(
        ({ record }) => record ?? [],
      );
      return volumes.some((each) => each.id === id) ? [{ service, slot, volumes }] : [];
    });
  });
}

/** The slots of all these volumes, each once. */
export function slotsOfAll(view: View, volumes: readonly Volume[]): readonly BoundSlot[] {
  const slots = volumes.flatMap((volume) => slotsOf(view, volume));
  return [...new Map(slots.map((each) => [`${each.service.id} ${each.slot}`, each])).values()];
}

/** Those slots, and one of each service that needs one host with them and is not held elsewhere (HOST3). */
export function slotsMovingWith(view: View, volumes: readonly Volume[]): readonly BoundSlot[] {
  const slots = slotsOfAll(view, volumes);
  const own = new Set(slots.map(({ service }) => service));
  const others = new Set([...own].flatMap((service) => hostGroupOf(view, service))).difference(own);
  const homeId = volumes[0]?.value.home?.nodeId ?? '';
  const home = view.nodes.get(homeId);
  const mates = [...others].flatMap((service) => {
    const task = claimantOfSlot(service, 1);
    const bound = bindingsOf(view, task).flatMap(({ record }) => record ?? []);
    const isNear =
      [...bound.map(({ value }) => value), ...tiesOf(view, task)].every((data) =>
        isSameMachine(view, homeId, data.home?.nodeId ?? homeId),
      ) &&
      (home === undefined || constraintTest(task.spec.placement?.constraints ?? [])(home));
    return isNear ? { service, slot: 1, volumes: bound } : [];
  });
  return [...slots, ...mates];
}

/** The volume, and those that tasks tie to it directly or through others; ordered by id. */
export function taskGroupOf(view: View, volume: Volume): readonly Volume[] {
  const group = new Map([[volume.id, volume]]);
  for (const member of group.values()) {
    for (const other of slotsMovingWith(view, [member]).flatMap(({ volumes }) => volumes)) {
      if (isSticky(other.value.mode) && !group.has(other.id)) group.set(other.id, other);
    }
  }
  return [...group.values()].toSorted(byId);
}

/** Volumes that tasks tie together, and the services that move with them. */
type TaskGroup = { readonly volumes: readonly Volume[]; readonly services: readonly Service[] };

/** The task groups of the stack whose volumes are all on this one's node, and in its state. */
function* taskGroupsBeside(view: View, { value: record }: Volume): Iterable<TaskGroup> {
  const stack = stackOfVolume(view, record);
  const isNear = ({ value }: Volume): boolean =>
    isSameMachine(view, record.home?.nodeId ?? '', value.home?.nodeId ?? '') &&
    value.state === record.state;
  const seen = new Set<string>();
  for (const volume of volumeRecords.all(view)) {
    if (seen.has(volume.id) || stackOfVolume(view, volume.value) !== stack || !isNear(volume))
      continue;
    const volumes = taskGroupOf(view, volume);
    for (const { id } of volumes) seen.add(id);
    const services = [...new Set(slotsMovingWith(view, volumes).map(({ service }) => service))];
    if (volumes.every(isNear))
      yield { volumes, services: services.filter(({ spec }) => !isRun(spec.annotations)) };
  }
}

/** Whether the stack's `copies` apply to it, and nothing of its own would hold the other volumes back or pull them away. */
function followsStack(view: View, { volumes, services }: TaskGroup, isAutomatic: boolean): boolean {
  const home = view.nodes.get(volumes[0]?.value.home?.nodeId ?? '');
  const isFree = (service: Service): boolean =>
    tiesOf(view, claimantOfSlot(service, 1)).length + fileTiesOf(view, service.spec).length === 0 &&
    (home === undefined || constraintTest(service.spec.task.placement?.constraints ?? [])(home));
  const canFollow = ({ value }: Volume): boolean =>
    value.mode === VolumeMode.FOLLOW && (failoverOf(view, value) !== undefined) === isAutomatic;
  return (
    services.some((service) => stackCopiedVolumesOf(view, service).length > 0) &&
    services.every(isFree) &&
    volumes.every(canFollow)
  );
}

/**
 * The volumes that are copied, moved and failed over together: the volume's task group, and the others on its node
 * under the stack's `copies` block, if one of the targets could run them all. Ordered by id.
 */
export function groupOf(view: View, volume: Volume, targets?: readonly Node[]): readonly Volume[] {
  const copies = stackPolicyOf(view, volume.value)?.value.settings?.copies;
  if (!copies?.count) return taskGroupOf(view, volume);
  const homeId = volume.value.home?.nodeId ?? '';
  const nodes =
    targets ??
    [...view.nodes.all()].filter(
      ({ id, spec, status }) =>
        !isSameMachine(view, id, homeId) &&
        spec.availability !== NodeSpecAvailability.DRAIN &&
        status.state !== NodeStatusState.DOWN,
    );
  const tasksOn = ({ id }: Node) =>
    view.tasks
      .byNode(id)
      .flatMap((row) =>
        Math.max(row.state, row.desiredState) <= TaskState.RUNNING ? row.shared().spec : [],
      );
  const canLeave = (services: readonly Service[]): boolean =>
    nodesForAll(
      services.map(({ spec }) => spec),
      nodes,
      tasksOn,
    ).length > 0;
  const groups = [...taskGroupsBeside(view, volume)].filter(
    (group) => followsStack(view, group, copies.failover !== undefined) && canLeave(group.services),
  );
  const members = new Map(groups.flatMap(({ volumes }) => volumes).map((each) => [each.id, each]));
  return members.has(volume.id) && canLeave(groups.flatMap(({ services }) => services))
    ? [...members.values()].toSorted(byId)
    : taskGroupOf(view, volume);
}

/** Those of the group that a failover needs: an anonymous volume without settings does not prevent one (ANON23). */
export const failoverGroupOf = (view: View, volume: Volume): readonly Volume[] =>
  groupOf(view, volume).filter(({ id, value }) => id === volume.id || !mayStayBehind(view, value));

/** The others of the group. They join the copies and failovers of the rest where that holds nothing up (ANON22). */
export const optionalVolumesOf = (view: View, volume: Volume): readonly Volume[] =>
  groupOf(view, volume).filter(
    ({ id, value }) =>
      id !== volume.id && mayStayBehind(view, value) && value.operation === undefined,
  );

export const byId = (a: Volume, b: Volume): number => (a.id < b.id ? -1 : 1);

/** The records of one operation, ordered by id. */
export const membersOf = (view: View, operationId: string): readonly Stored<Operated>[] =>
  volumeRecords
    .all(view)
    .flatMap(({ id, value }) =>
      isOperated(value) && value.operation.id === operationId ? [{ id, value }] : [],
    )
    .toSorted(byId);

/** Records of one operation that have one target, and one job in each step. */
export type Part = readonly Stored<Operated>[];

export const partsOf = (members: readonly Stored<Operated>[]): readonly Part[] => [
  ...Map.groupBy(members, ({ value }) => partIdOf(value.operation)).values(),
];

export const isBoundTo = (view: View, row: TaskRow, volumeId: string): boolean =>
  bindingsOf(view, claimantOf(row)).some(({ record }) => record?.id === volumeId);

/** The tasks on a node's engine that write to a volume of this name, and have not ended. */
export const writersOn = (view: View, nodeId: string, name: string): readonly TaskRow[] =>
  nodesOfMachine(view, nodeId)
    .flatMap(({ id }) => view.tasks.byNode(id))
    .filter(({ state }) => state >= TaskState.ASSIGNED && state <= TaskState.RUNNING)
    .filter((row) => writtenNamesOf(view, row).includes(name));
