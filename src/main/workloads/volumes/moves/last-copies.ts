/** The leader's side of the copies that a node asks for before it stops (LEASE16). */
import { newestCopyOf, longStopText } from '../../../../shared/model/data/volume-moves.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { newestCopyFirst } from '../../../../shared/model/data/data-order.ts';
import type { LastCopy } from '../../../../shared/wire/gen/volume_jobs.ts';
import { VolumeRecordState } from '../../../../shared/wire/gen/volume_records.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import { settingsOf, volumeRecords } from '../stored.ts';
import type { Volume } from './groups.ts';
import { isVolumeLost } from './wishes.ts';
import { compareHostTimes } from '../../../../shared/model/host-time.ts';
import type { HostTime } from '../../../../shared/wire/runtime.ts';

function hurry(
  tx: Transaction,
  { id, value: record }: Volume,
  since: HostTime | undefined,
): LastCopy {
  const { name, standbys, copyRun, operation, unconfirmed, copyFailure } = record;
  const isDone = compareHostTimes(newestCopyOf(record)?.capturedAt, since) >= 0;
  const [next] = standbys
    .filter(({ failingSince }) => failingSince === undefined)
    .toSorted(newestCopyFirst);
  const isBlocked =
    operation !== undefined || unconfirmed !== undefined || isVolumeLost(tx, record);
  const isPending = !isDone && !isBlocked && next !== undefined;
  if (isPending && copyRun === undefined && next.triedAt !== undefined) {
    // A standby that has not been tried is due.
    const due = standbys.map((each) => (each === next ? { ...each, triedAt: undefined } : each));
    volumeRecords.update(tx, id, { ...record, standbys: due });
  }
  const error = isDone ? '' : (copyFailure?.error ?? '');
  return { name, isDone, isPending, error, loss: longStopText(record) ?? '' };
}

/**
 * Makes a copy due for each volume of the node that has copies, but none from after `since`.
 * @param since by that node's clock, as the times of its copies are
 */
export const hurryCopies = (
  tx: Transaction,
  nodeId: string,
  since: HostTime | undefined,
): LastCopy[] =>
  volumeRecords
    .all(tx)
    .filter(
      ({ value }) =>
        value.home?.nodeId === nodeId &&
        value.state === VolumeRecordState.BOUND &&
        isSticky(value.mode) &&
        (settingsOf(tx, value)?.copies?.count ?? 0) > 0,
    )
    .map((volume) => hurry(tx, volume, since));
