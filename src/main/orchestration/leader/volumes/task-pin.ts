/** Where a task may run, by one ordered list of rules. */
import { sharesData } from '../../../../shared/model/data/data-sharing.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf } from '../../../workloads/volumes/bindings.ts';
import { preferredNodeOf } from './anonymous.ts';
import { dataPinOf } from './data-pin.ts';
import { groupPinOf } from './group-pin.ts';
import { waitForReports } from './holder-pin.ts';
import { hostPinOf, joinPinOf } from './host-pin.ts';
import { narrow, NO_PIN, type Pin } from './pin.ts';
import { mayRun } from './stopping-writers.ts';
import { withComposeData } from './compose-pin.ts';
import { withoutRemovedData } from './removed-pin.ts';
import { restartNodeOf } from './restarts.ts';
import { withGroupRoom } from './room-pin.ts';
import { withSources } from './source-pin.ts';
import { type CanTake, withStackVolumes } from './stack-pin.ts';
import { withKeptFiles } from './file-pin.ts';
import type { VolumeInventory } from '../../../workloads/volumes/inventory.ts';
import type { KnownPaths } from '../../../workloads/volumes/node-data/path-survey.ts';

type Subject = {
  readonly view: View;
  readonly row: TaskRow;
  /** What the nodes have reported outside the store. */
  readonly inventory: VolumeInventory | undefined;
  readonly canTake: CanTake | undefined;
  readonly paths: KnownPaths | undefined;
};

/** Gets what the earlier rules allow. Undefined leaves that as it is. */
type Rule = (subject: Subject, pin: Pin) => Pin | undefined;

/** A rule for a task to which no earlier rule has given a node. */
const ifUndecided =
  (rule: Rule): Rule =>
  (subject, pin) =>
    (pin.homes ?? pin.preferred) === undefined ? rule(subject, pin) : undefined;

/** In order of precedence. The first rule that lets the task run nowhere is the last to be asked. */
const RULES: readonly Rule[] = [
  ({ view, row }) => dataPinOf(view, claimantOf(row)),
  ({ view, row, inventory }) => inventory && waitForReports(view, inventory, claimantOf(row)),
  withoutNewReplicaLimit,
  withJoinedService,
  ifUndecided(({ view, row }) => {
    const service = view.services.get(row.serviceId);
    return service && hostPinOf(view, service);
  }),
  ifUndecided(({ view, row }) => groupPinOf(view, claimantOf(row))),
  ifUndecided(({ view, row }, pin) => {
    const preferred = preferredNodeOf(view, row);
    return preferred === undefined ? pin : { ...pin, preferred };
  }),
  ({ view, row, inventory }, pin) => inventory && withComposeData(view, inventory, row, pin),
  ({ view, row, paths }, pin) => withSources(view, paths, row, pin),
  ({ view, row, inventory }, pin) => inventory && withKeptFiles(view, row, pin),
  ({ view, row, canTake }, pin) => canTake && withStackVolumes(view, row, pin, canTake),
  ({ view, row, canTake }, pin) => canTake && withGroupRoom(view, row, pin, canTake),
  ({ view, row }, pin) => withoutRemovedData(view, row, pin),
  ({ view, row }, pin) => {
    const lastNode = restartNodeOf(view, row);
    return lastNode === undefined ? pin : { ...pin, lastNode };
  },
];

/**
 * The pin of a task that waits for a node.
 * @param inventory without it, only the recorded data and the task's group count
 * @param canTake without it, the other volumes of the task's stack do not count
 */
export function taskPinOf(
  view: View,
  row: TaskRow,
  inventory?: VolumeInventory,
  { canTake, paths = inventory?.paths }: Partial<Pick<Subject, 'canTake' | 'paths'>> = {},
): Pin {
  const subject = { view, row, inventory, canTake, paths };
  let pin = NO_PIN;
  for (const rule of RULES) if (pin.problem === '') pin = rule(subject, pin) ?? pin;
  return pin;
}

function withJoinedService({ view, row }: Subject, pin: Pin): Pin | undefined {
  const ofJoin = joinPinOf(view, row.shared().spec);
  return ofJoin?.problem === '' ? narrow(pin, ofJoin.homes ?? [], ofJoin.lead) : ofJoin;
}

const replicaLimitOf = (row: TaskRow): number => row.shared().spec.placement?.maxReplicas ?? 0;

/** The replicas that have shared the data leave its node only when the update reaches them, which waits for this one. */
function withoutNewReplicaLimit({ view, row }: Subject, pin: Pin): Pin {
  const limit = pin.homes === undefined ? 0 : replicaLimitOf(row);
  const service = limit === 0 ? undefined : view.services.get(row.serviceId);
  if (service === undefined || !sharesData(service.spec)) return pin;
  const isNew = view.tasks
    .byService(service.id)
    .some((other) => other.slot !== row.slot && mayRun(other) && replicaLimitOf(other) !== limit);
  return isNew ? { ...pin, ignoresReplicaLimit: true } : pin;
}

/** False if a record that the placement thread did not know puts the data of the task or its group elsewhere. */
export const hasData = (view: View, row: TaskRow, node: Node): boolean =>
  taskPinOf(view, row).homes?.includes(node.id) !== false;
