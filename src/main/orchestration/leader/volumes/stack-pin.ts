/** Starts the volumes under a stack's `copies` block on one node (DATA7). */
import { GROUP_CONSTRAINTS_LABEL } from '../../../../shared/model/data/data-groups.ts';
import { concurrencyOf } from '../../../../shared/model/data/data-sharing.ts';
import { claimantOfSlot } from '../../../../shared/model/data/data.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { isWanted } from '../../../../shared/model/states.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf } from '../../../workloads/volumes/bindings.ts';
import { groupMembersOf } from '../../../workloads/volumes/host-groups.ts';
import { stackCopiedVolumesOf } from '../../../workloads/volumes/stored.ts';
import { homesOf } from './data-pin.ts';
import { narrow, type Pin } from './pin.ts';

type Slot = { readonly service: Service; readonly slot: number };

/** Whether the placement rules let a node run all these tasks beside those that it has. */
export type CanTake = (view: View) => (node: Node, slots: readonly Slot[]) => boolean;

/** One of these volumes, if the service or its group writes to any. */
export const copiedVolumeOf = (view: View, service: Service): string | undefined =>
  groupMembersOf(view, service).flatMap((member) => stackCopiedVolumesOf(view, member))[0];

/** The tasks of these services and their groups that have no node yet. */
function unplaced(view: View, services: readonly Service[]): readonly Slot[] {
  return [...new Set(services.flatMap((service) => groupMembersOf(view, service)))]
    .filter(({ spec }) => concurrencyOf(spec) < Infinity)
    .flatMap((service) => {
      const rows = view.tasks.byService(service.id);
      const placed = rows.filter((row) => isWanted(row) && row.nodeId !== '').length;
      const length = concurrencyOf(service.spec) - placed;
      return Array.from({ length }, (_, at) => ({ service, slot: placed + at + 1 }));
    });
}

/** It chooses only among the nodes that can take the task, so it never makes a task wait. */
export function withStackVolumes(view: View, row: TaskRow, pin: Pin, canTake: CanTake): Pin {
  const service = view.services.get(row.serviceId);
  const name = service && copiedVolumeOf(view, service);
  if (service === undefined || name === undefined) return pin;
  if ((pin.preferred ?? homesOf(view, claimantOf(row))) !== undefined) return pin;
  const writers = view.services
    .find('stack', stackOf(service) ?? '')
    .filter((each) => stackCopiedVolumesOf(view, each).length > 0);
  const homes = new Map(writers.map((each) => [each, homesOf(view, claimantOfSlot(each, 1))]));
  const writersOn = ({ id }: Node): Service[] =>
    writers.filter((each) => homes.get(each)?.includes(id));
  const fits = canTake(view);
  const able = [...view.nodes.all()]
    .filter((node) => pin.homes?.includes(node.id) !== false)
    .filter((node) => fits(node, unplaced(view, [service, ...writersOn(node)])));
  const most = Math.max(1, ...able.map((node) => writersOn(node).length));
  // The label stands for the services that the deploy has yet to create.
  const constraints = service.spec.annotations.labels[GROUP_CONSTRAINTS_LABEL]?.split(',') ?? [];
  const near = [
    able.filter((node) => writersOn(node).length === most),
    able.filter(constraintTest(constraints)).filter((node) => fits(node, unplaced(view, writers))),
  ].find(({ length }) => length > 0);
  const lead = `${CAUSE_WORDS.volume}${name}, which starts on the node of its stack's other volumes`;
  return near === undefined ? pin : narrow(pin, near.map(({ id }) => id).toSorted(), lead);
}
