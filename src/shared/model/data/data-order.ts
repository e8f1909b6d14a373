/** Orders a volume's copies, backups and set-aside data by its history, and never by a host's clock (VMOV120). */
import type { VolumeBackup } from '../../wire/gen/backups.ts';
import {
  type CopyStamp,
  DataPosition,
  type SetAsideData,
  SetAsideDataReason,
  type VolumeStandby,
} from '../../wire/gen/volume_records.ts';
import { millisOf } from '../time.ts';

/** `older` includes data of the same instant, which has no write that the other lacks. */
export type DataOrder = 'older' | 'newer' | 'unknown';

function precedes(a: DataPosition, b: DataPosition): boolean {
  if (a.epoch !== 0 && b.epoch !== 0 && a.epoch !== b.epoch) return a.epoch < b.epoch;
  if (b.earliest === undefined) return false;
  // A volume has one copy run at a time.
  const endedBy = a.isCopy && b.isCopy ? a.earliest : a.latest;
  return endedBy !== undefined && millisOf(endedBy) <= millisOf(b.earliest);
}

/** What history proves about `a`, compared with `b`. Both are data of one volume. */
export function orderOf(a: DataPosition | undefined, b: DataPosition | undefined): DataOrder {
  if (a === undefined || b === undefined || a.isOfLostHistory !== b.isOfLostHistory)
    return 'unknown';
  if (precedes(a, b)) return 'older';
  return precedes(b, a) ? 'newer' : 'unknown';
}

/** Of a copy that an older version made, only the epoch is known. */
export const positionOfCopy = ({
  position,
  epoch,
}: Pick<VolumeStandby, 'position' | 'epoch'>): DataPosition =>
  position ?? DataPosition.create({ epoch, isCopy: true });

/** Of a copy as its node reports it. The node does not know when the run ended by the leader's clock. */
export const positionOfStamp = (stamp: CopyStamp | undefined): DataPosition =>
  DataPosition.create({ epoch: stamp?.epoch ?? 0, earliest: stamp?.startedAt, isCopy: true });

export function positionOfSetAside({ position, reason, epoch, at }: SetAsideData): DataPosition {
  if (position !== undefined) return position;
  if (reason === SetAsideDataReason.UNKNOWN_COPY)
    return DataPosition.create({ epoch, isCopy: true, isOfLostHistory: true });
  // Older versions stored the record's epoch with such a copy, which need not be the copy's.
  if (reason === SetAsideDataReason.LAST_COPY) return DataPosition.create({ isCopy: true });
  return DataPosition.create({ epoch, earliest: at, latest: at });
}

export const positionOfBackup = ({
  point,
  isUnknown,
  isOfOtherCluster,
}: Pick<VolumeBackup, 'point' | 'isUnknown' | 'isOfOtherCluster'>): DataPosition =>
  isOfOtherCluster
    ? DataPosition.create()
    : DataPosition.create({
        earliest: point?.earliest,
        latest: point?.latest,
        isOfLostHistory: isUnknown,
      });
