/** Which of its past writes a volume still has, after restores and reverts (BAK52). */
import {
  type DataPosition,
  type VolumeOperation,
  VolumeOperationKind,
  type VolumeRecord,
  type VolumeRewind,
} from '../../wire/gen/volume_records.ts';
import { millisOf, timestampOf } from '../time.ts';
import { positionOfSource } from '../data/data-order.ts';

const REWINDS_MAX = 20;

/** Whether the operation restores a backup, or reverts to data that was set aside. */
export const isRestore = (operation: VolumeOperation | undefined): boolean =>
  operation?.kind === VolumeOperationKind.RESTORE || operation?.isRevert === true;

/** The time of the first rewind that came after this data. */
const replacedAt = (
  rewinds: readonly VolumeRewind[],
  { epoch }: DataPosition,
): VolumeRewind['at'] => rewinds.find((each) => epoch !== 0 && each.epoch >= epoch)?.at;

/** The record's rewinds once its operation has committed. A failover counts if it may undo a restore, or undoes a migration. */
export function rewindsAfter(
  record: VolumeRecord,
  nowMs: number,
  undoesMigration = false,
): readonly VolumeRewind[] {
  const { rewinds, operation, epoch } = record;
  const position = positionOfSource(record);
  const counts = isRestore(operation) || rewinds.length > 0 || undoesMigration;
  if (!counts || position === undefined) return rewinds;
  const at = timestampOf(nowMs);
  // Data is set aside a moment after the commit that has replaced it. A copy of an older version has no time.
  const times = [position.earliest, replacedAt(rewinds, position)].flatMap((time) => time ?? []);
  const [to = at] = times.toSorted((a, b) => millisOf(a) - millisOf(b));
  return [...rewinds, { at, to, epoch }].slice(-REWINDS_MAX);
}

/** Whether the volume's data lacks what was written at this time. */
export function lacksWritesAt({ rewinds }: VolumeRecord, timeMs: number): boolean {
  let untilMs = Infinity;
  for (const { at, to } of rewinds.toReversed()) {
    // A later rewind has undone this one.
    if (millisOf(at) >= untilMs) continue;
    if (timeMs > millisOf(at)) break;
    untilMs = millisOf(to);
  }
  return timeMs > untilMs;
}
