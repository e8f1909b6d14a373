/** The data that nodes still have of volumes that were removed or reset. It stays there, and no new volume of that name uses it (VAPI76). */
import { reportsVolumes } from '../../../shared/model/nodes/engines.ts';
import { RemovedVolumeData, type VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import type { ReportedVolume } from '../../../shared/wire/gen/volumes.ts';
import { RecordKind, type Stored } from '../../cluster/store/record-kind.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { isSameMachine, nodesOfMachine } from './machines.ts';
import { volumeRecords } from './stored.ts';

export const removedData = new RecordKind('removed-volume', RemovedVolumeData, ({ name }) => name);

/** Whether the node's volume of this name is removed data. A user can adopt it, and a move sets it aside. */
export const hasRemovedData = (view: View, nodeId: string, name: string): boolean =>
  removedData.find(view, name).some(({ value }) => isSameMachine(view, value.nodeId, nodeId)) &&
  !isHome(view, nodeId, name);

const isHome = (view: View, nodeId: string, name: string): boolean =>
  volumeRecords
    .find(view, name)
    .some(({ value }) => isSameMachine(view, nodeId, value.home?.nodeId ?? ''));

/** A record outlives a reset, so its new data has a marker with the same ID. */
const isInUse = (view: View, nodeId: string, { name, recordId, epoch }: ReportedVolume): boolean =>
  isHome(view, nodeId, name) ||
  epoch >= (volumeRecords.get(view, recordId)?.value.epoch ?? Infinity);

/** Call it when a record is removed or reset. @param lacks whether a node is connected, and its report has no volume of this name */
export function noteRemovedData(
  tx: Transaction,
  { id: recordId, value: { name, home, formerHomes, setAside } }: Stored<VolumeRecord>,
  lacks: (nodeId: string) => boolean,
  newId: () => string,
): void {
  const pending = setAside.flatMap((data) => (data.pending ? [data.place] : []));
  const places = [home, ...formerHomes, ...pending];
  for (const nodeId of new Set(places.flatMap((place) => place?.nodeId ?? []))) {
    const node = tx.nodes.get(nodeId);
    // A node that never reports could not end the entry. The host of a removed home may join again.
    const mayReport = node === undefined ? nodeId === home?.nodeId : reportsVolumes(node);
    const isDeleted = nodesOfMachine(tx, nodeId).some(({ id }) => lacks(id));
    if (mayReport && !isDeleted && !isHome(tx, nodeId, name))
      removedData.create(tx, newId(), { name, nodeId, recordId });
  }
}

/** Ends the entries whose data the node no longer has, and finds those of a host that has joined again. */
export function reviewRemovedData(
  tx: Transaction,
  nodeId: string,
  volumes: ReadonlyMap<string, ReportedVolume>,
  newId: () => string,
): void {
  for (const { id, value } of removedData.all(tx)) {
    const volume = volumes.get(value.name);
    if (isSameMachine(tx, value.nodeId, nodeId)) {
      if (volume === undefined || isHome(tx, nodeId, value.name)) removedData.remove(tx, id);
    } else if (volume?.recordId === value.recordId && !isInUse(tx, nodeId, volume)) {
      if (!hasRemovedData(tx, nodeId, value.name))
        removedData.create(tx, newId(), { ...value, nodeId });
      if (tx.nodes.get(value.nodeId) === undefined) removedData.remove(tx, id);
    }
  }
}
