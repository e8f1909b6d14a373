/** Stores the transitions of records. */
import { VolumeDiscard } from '../../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import { volumeDiscards, volumeRecords } from '../stored.ts';
import type { Directory, Transition } from './transitions.ts';

/** Has nodes delete directories of a volume, whenever they are reachable. */
export function discard(
  tx: Transaction,
  { id: recordId, value: { name, stack = '' } }: Stored<{ name: string; stack?: string }>,
  directories: readonly Directory[],
  newId: () => string,
): void {
  for (const { place, directory } of directories) {
    if (place === undefined || directory === '' || tx.nodes.get(place.nodeId) === undefined)
      continue;
    const value = VolumeDiscard.create({ nodeId: place.nodeId, recordId, name, directory, stack });
    volumeDiscards.create(tx, newId(), value);
  }
}

export function writeTransition(
  tx: Transaction,
  id: string,
  { record, discards = [] }: Transition,
  newId: () => string,
): void {
  volumeRecords.update(tx, id, record);
  discard(tx, { id, value: record }, discards, newId);
}
