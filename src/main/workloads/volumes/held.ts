/** The volumes and changed files whose data the cluster loses together with a node (VAPI7). */
import { completeCopiesOf } from '../../../shared/model/data/volume-moves.ts';
import { isSticky } from '../../../shared/model/data/volumes.ts';
import { isAlive } from '../../../shared/model/states.ts';
import { printable } from '../../../shared/restic/output.ts';
import {
  type SetAsideData,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../shared/wire/gen/volume_records.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { nodesOfMachine } from './machines.ts';
import { fileTiesOf } from './node-data/file-copies.ts';
import { lostFilesOf } from './node-data/file-moves.ts';
import { placeOf, volumeDiscards, volumeRecords } from './stored.ts';

const hasCopyElsewhere = (view: View, record: VolumeRecord, nodeId: string): boolean =>
  completeCopiesOf(record).some(
    ({ place }) => place?.nodeId !== nodeId && view.nodes.get(place?.nodeId ?? '') !== undefined,
  );

/** The names of the follow and pinned volumes whose data no other node can reach. */
function heldVolumes(view: View, nodeId: string): readonly string[] {
  if (nodesOfMachine(view, nodeId).length > 1) return [];
  return volumeRecords
    .all(view)
    .map(({ value }) => value)
    .filter(
      ({ home, mode, state }) =>
        home?.nodeId === nodeId && isSticky(mode) && state === VolumeRecordState.BOUND,
    )
    // A node that is up can hand over its data without loss, so its copies do not count.
    .filter((record) => isAlive(view.nodes.get(nodeId)) || !hasCopyElsewhere(view, record, nodeId))
    .map(({ name }) => name)
    .toSorted();
}

/** Without their node, the services would start with the files as they were sent. */
function heldFiles(view: View, nodeId: string): readonly string[] {
  const ties = [...view.services.all()]
    .flatMap(({ spec }) => [...fileTiesOf(view, spec), ...lostFilesOf(view, spec)])
    .filter(({ copy }) => copy.nodeId === nodeId);
  return [...new Set(ties.map(({ file, copy }) => printable(`${file.name} (at ${copy.path})`)))];
}

/** Only the entry of a file has a slash. */
export const heldBy = (view: View, nodeId: string): readonly string[] => [
  ...heldVolumes(view, nodeId),
  ...heldFiles(view, nodeId),
];

const volumesText = (names: readonly string[]): string =>
  `it has the only copy of ${names.length === 1 ? 'volume' : 'volumes'} ${names.join(', ')}. ` +
  'Standby copies count only once the node is down, and "skein volume failover" then uses them. ' +
  'Otherwise move the data with "skein node drain", or copy it and run "skein volume adopt", ' +
  'delete it with "skein volume rm", or use --force';

const filesText = (names: readonly string[]): string =>
  `it has the only copy of what containers wrote to ${names.join(', ')}. Stop the services that use each file, so that it is complete, and drain the node. Then copy the file into the project under a ` +
  'new name, mount that, and deploy, or use --force to start with the file as it was sent';

/** The cause and the fix, for the error of a command that would take the node out of the cluster. */
export function heldText(names: readonly string[]): string {
  const { volumes, files } = Object.groupBy(names, (name) =>
    name.includes('/') ? 'files' : 'volumes',
  );
  return [volumes && volumesText(volumes), files && filesText(files)]
    .filter(Boolean)
    .join('. Also, ');
}

/** Before a node is removed: its records go to another node on the same Docker Engine, if there is one. */
export function handOverRecords(tx: Transaction, nodeId: string): void {
  const heir = nodesOfMachine(tx, nodeId).find(({ id }) => id !== nodeId);
  if (heir === undefined) return;
  const place = placeOf(heir);
  // Pending data still has the volume's name, under which the heir may now have the live data.
  const isInherited = (data: SetAsideData): boolean =>
    data.place?.nodeId === nodeId && !data.pending;
  for (const { id, value } of volumeRecords.all(tx)) {
    const isHome = value.home?.nodeId === nodeId;
    if (!isHome && !value.setAside.some(isInherited)) continue;
    const setAside = value.setAside.map((data) => (isInherited(data) ? { ...data, place } : data));
    volumeRecords.update(tx, id, { ...value, home: isHome ? place : value.home, setAside });
  }
  for (const { id, value } of volumeDiscards.all(tx)) {
    if (value.nodeId === nodeId) volumeDiscards.update(tx, id, { ...value, nodeId: heir.id });
  }
}
