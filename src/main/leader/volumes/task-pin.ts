/** Where a task may run, by its own data and by its group. */
import { sharesData } from '../../../shared/model/data-sharing.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../store/view.ts';
import { claimantOf } from '../../volumes/bindings.ts';
import { preferredNodeOf } from './anonymous.ts';
import { dataPinOf } from './data-pin.ts';
import { groupPinOf } from './group-pin.ts';
import { hostPinOf, joinPinOf } from './host-pin.ts';
import { NO_PIN, type Pin } from './pin.ts';
import { mayRun } from './stopping-writers.ts';

/** The pin of a task that waits for a node. */
export function taskPinOf(view: View, row: TaskRow): Pin {
  const pin = dataPinOf(view, claimantOf(row));
  const ofJoin = joinPinOf(view, row.shared().spec);
  if (ofJoin !== undefined && pin.problem === '') return narrowed(ofJoin, pin);
  if (pin.homes !== undefined && hasNewReplicaLimit(view, row))
    return { ...pin, ignoresReplicaLimit: true };
  if (pin.homes !== undefined || pin.preferred !== undefined) return pin;
  const service = view.services.get(row.serviceId);
  const ofGroup = (service && hostPinOf(view, service)) ?? groupPinOf(view, claimantOf(row));
  if (ofGroup !== NO_PIN) return ofGroup;
  const preferred = preferredNodeOf(view, row);
  return preferred === undefined ? pin : { ...pin, preferred };
}

function narrowed(ofJoin: Pin, ofData: Pin): Pin {
  const homes = ofJoin.homes?.filter((id) => ofData.homes?.includes(id) !== false) ?? [];
  const isApart = homes.length === 0 && ofJoin.problem === '';
  return { ...ofJoin, homes, ...(isApart && { problem: `${ofData.lead}, but ${ofJoin.lead}` }) };
}

const replicaLimitOf = (row: TaskRow): number => row.shared().spec.placement?.maxReplicas ?? 0;

/** The replicas that have shared the data leave its node only when the update reaches them, which waits for this one. */
function hasNewReplicaLimit(view: View, row: TaskRow): boolean {
  const limit = replicaLimitOf(row);
  const service = limit === 0 ? undefined : view.services.get(row.serviceId);
  if (service === undefined || !sharesData(service.spec)) return false;
  return view.tasks
    .byService(service.id)
    .some((other) => other.slot !== row.slot && mayRun(other) && replicaLimitOf(other) !== limit);
}

/** False if a record that the placement thread did not know puts the data of the task or its group elsewhere. */
export const hasData = (view: View, row: TaskRow, node: Node): boolean =>
  taskPinOf(view, row).homes?.includes(node.id) !== false;
