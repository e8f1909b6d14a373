/** Orders a volume's copies, backups and set-aside data by its history, and never by a host's clock (VMOV120). */
import type { VolumeBackup } from '../../wire/gen/backups.ts';
import {
  type CopyStamp,
  DataPosition,
  type SetAsideData,
  SetAsideDataReason,
  VolumeOperationKind,
  type VolumeRecord,
  type VolumeStandby,
} from '../../wire/gen/volume_records.ts';
import { millisOf } from '../time.ts';
import { compareHostTimes } from '../host-time.ts';
import { type HostTime, plainTime } from '../../wire/runtime.ts';

/** `older` includes data of the same instant, which has no write that the other lacks. */
export type DataOrder = 'older' | 'newer' | 'unknown';

function precedes(a: DataPosition, b: DataPosition): boolean {
  if (a.epoch !== 0 && b.epoch !== 0 && a.epoch !== b.epoch) return a.epoch < b.epoch;
  // Data that an operation has displaced is the last state of its epoch.
  if (a.epoch !== 0 && a.epoch === b.epoch && a.isCopy !== b.isCopy) return a.isCopy;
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

/** Data with the time that is shown for it. */
export type DatedData = { readonly position: DataPosition; readonly at: HostTime | undefined };

/** A guess, for data that history does not order, such as that of different volumes. The latest first. */
export function byCaptureTime(a: DatedData, b: DatedData): number {
  const [first, second] = [a.position, b.position];
  if (first.earliest && second.earliest)
    return millisOf(second.earliest) - millisOf(first.earliest);
  if (first.isCopy && second.isCopy) return compareHostTimes(b.at, a.at);
  return Number(second.isCopy) - Number(first.isCopy);
}

/** For choosing among the data of one volume. Only `orderOf` justifies a statement or a deletion. */
export function newestFirst(a: DatedData, b: DatedData): number {
  const order = orderOf(a.position, b.position);
  if (order === 'unknown') return byCaptureTime(a, b);
  return order === 'newer' ? -1 : 1;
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
  // The leader has dated all other data.
  const time = at && plainTime(at);
  return DataPosition.create({ epoch, earliest: time, latest: time });
}

export const datedCopy = (copy: VolumeStandby): DatedData => ({
  position: positionOfCopy(copy),
  at: copy.capturedAt,
});

export const datedSetAside = (data: SetAsideData): DatedData => ({
  position: positionOfSetAside(data),
  at: data.at,
});

/** Standbys without a complete copy come last. */
export const newestCopyFirst = (a: VolumeStandby, b: VolumeStandby): number =>
  Number(a.directory === '') - Number(b.directory === '') ||
  newestFirst(datedCopy(a), datedCopy(b));

/** Of the data that an operation brings back, until it commits. Undefined for a move. */
export function positionOfSource({
  operation,
  standbys,
  setAside,
}: VolumeRecord): DataPosition | undefined {
  if (operation === undefined) return undefined;
  const { kind, dataAt, source, sourceDirectory } = operation;
  // A restore has the time that the leader gave its backup.
  if (kind === VolumeOperationKind.RESTORE)
    return dataAt && DataPosition.create({ earliest: plainTime(dataAt) });
  const isSource = ({ place, directory }: SetAsideData | VolumeStandby): boolean =>
    directory !== '' && directory === sourceDirectory && place?.nodeId === source?.nodeId;
  const [copy, data] = [standbys.find(isSource), setAside.find(isSource)];
  return copy ? positionOfCopy(copy) : data && positionOfSetAside(data);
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
