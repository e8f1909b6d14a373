/** Which of its past writes a volume still has, after restores and reverts (BAK52). */
import {
  type VolumeOperation,
  VolumeOperationKind,
  type VolumeRecord,
  type VolumeRewind,
} from '../../wire/gen/volume_records.ts';
import { millisOf, timestampOf } from '../time.ts';

const REWINDS_MAX = 20;

/** Whether the operation restores a backup, or reverts to data that was set aside. */
export const isRestore = (operation: VolumeOperation | undefined): boolean =>
  operation?.kind === VolumeOperationKind.RESTORE || operation?.isRevert === true;

/** The record's rewinds once the operation has committed. A failover counts if it may undo a restore, or undoes a migration. */
export function rewindsAfter(
  { rewinds, setAside, epoch }: VolumeRecord,
  { kind, isRevert, sourceDirectory, dataAt }: VolumeOperation,
  nowMs: number,
  undoesMigration = false,
): readonly VolumeRewind[] {
  const counts =
    kind === VolumeOperationKind.RESTORE || isRevert || rewinds.length > 0 || undoesMigration;
  if (!counts || dataAt === undefined) return rewinds;
  // Data is set aside a moment after the commit that has replaced it.
  const source = setAside.find(({ directory }) => directory === sourceDirectory);
  const replacedAt = rewinds.find((each) => each.epoch === source?.epoch)?.at ?? dataAt;
  const to = timestampOf(Math.min(millisOf(dataAt), millisOf(replacedAt)));
  return [...rewinds, { at: timestampOf(nowMs), to, epoch }].slice(-REWINDS_MAX);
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
