/** The volumes whose data the cluster loses together with a node (VAPI7). */
import { isSticky } from '../../shared/model/volumes.ts';
import { VolumeRecordState } from '../../shared/wire/gen/volume_records.ts';
import type { Transaction } from '../store/transaction.ts';
import type { View } from '../store/view.ts';
import { nodesOfMachine } from './machines.ts';
import { placeOf, volumeRecords } from './records.ts';

/** The names of the follow and pinned volumes whose data no other node can reach. */
export function heldBy(view: View, nodeId: string): readonly string[] {
  if (nodesOfMachine(view, nodeId).length > 1) return [];
  return volumeRecords
    .all(view)
    .map(({ value }) => value)
    .filter(
      ({ home, mode, state }) =>
        home?.nodeId === nodeId && isSticky(mode) && state === VolumeRecordState.BOUND,
    )
    .map(({ name }) => name)
    .toSorted();
}

/** The cause and the fix, for the error of a command that would take the node out of the cluster. */
export function heldText(names: readonly string[]): string {
  const volumes = `${names.length === 1 ? 'volume' : 'volumes'} ${names.join(', ')}`;
  return (
    `it has the only copy of ${volumes}. Copy the data to another node and run "skein volume adopt", ` +
    'delete it with "skein volume rm", or use --force'
  );
}

/** Before a node is removed: its records go to another node on the same Docker Engine, if there is one. */
export function handOverRecords(tx: Transaction, nodeId: string): void {
  const heir = nodesOfMachine(tx, nodeId).find(({ id }) => id !== nodeId);
  if (heir === undefined) return;
  for (const { id, value } of volumeRecords.all(tx)) {
    if (value.home?.nodeId === nodeId)
      volumeRecords.update(tx, id, { ...value, home: placeOf(heir) });
  }
}
