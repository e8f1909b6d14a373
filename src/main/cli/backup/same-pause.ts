/** Finds the backups of some volumes that are from one restore point, or from one pause of an older version (BAK20). */
import { shortBackupId } from '../../../shared/model/backups/backups.ts';
import {
  dataTimeOf,
  pointIdOf,
  type RestorePoint,
  restorePoints,
} from '../../../shared/model/backups/restore-points.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { hostDate } from '../../../shared/model/host-time.ts';
import type { VolumeBackup } from '../../../shared/wire/gen/backups.ts';

/** Older versions stored the volumes of a pause one after the other, without saying that they belong together. */
const UNTAGGED_APART_MS = 10 * 60_000;

/** A volume and its backups, the oldest first. */
export type History = {
  readonly name: string;
  /** Empty for a volume that was removed. */
  readonly recordId: string;
  readonly backups: readonly VolumeBackup[];
};

/** An ID names a backup or its restore point. */
export const isNamedBy = (backup: VolumeBackup, id: string): boolean =>
  [backup.id, pointIdOf(backup)].includes(shortBackupId(id));

const timeOf = ({ createdAt }: VolumeBackup): number => hostDate(createdAt).getTime();

/** A volume that has always been empty keeps one backup, which fits every pause. */
export const hasData = ({ backups }: History): boolean => backups.some(({ isEmpty }) => !isEmpty);

const nearest = (to: VolumeBackup, among: readonly VolumeBackup[]): VolumeBackup | undefined =>
  among
    .filter(({ pauseId, node, target }) => !pauseId && node === to.node && target === to.target)
    .map((backup) => ({ backup, apartMs: Math.abs(timeOf(backup) - timeOf(to)) }))
    .filter(({ apartMs }) => apartMs <= UNTAGGED_APART_MS)
    .toSorted((a, b) => a.apartMs - b.apartMs)[0]?.backup;

function partnerOf(anchor: VolumeBackup, own: History, other: History): VolumeBackup | undefined {
  const ofPause = other.backups.filter((each) => pointIdOf(each) === pointIdOf(anchor));
  const same = ofPause.findLast(({ recordId }) => recordId === other.recordId) ?? ofPause.at(-1);
  if (same !== undefined) return same;
  const near = anchor.pauseId === '' ? nearest(anchor, other.backups) : undefined;
  if (near !== undefined && nearest(near, own.backups) === anchor) return near;
  return defaultsOf(other).findLast(({ isEmpty }) => isEmpty);
}

/** What is restored unless an ID says otherwise: preferably the volume's own backups, and none that is empty or incomplete. */
export function defaultsOf({ recordId, backups: all }: History): readonly VolumeBackup[] {
  const backups = all.filter(({ isOfOtherCluster }) => !isOfOtherCluster);
  const filled = backups.filter(({ isEmpty }) => !isEmpty);
  const own = filled.filter((each) => each.recordId === recordId);
  const complete = (list: typeof own) => list.filter(({ isIncomplete }) => !isIncomplete);
  return [complete(own), own, complete(filled), filled].find(({ length }) => length > 0) ?? backups;
}

/** The restore points as far as they concern these volumes, the oldest first. One is complete if it has those that are needed. */
export function pointsOf(volumes: readonly History[], needed: readonly History[]): RestorePoint[] {
  const points = new Map<string, RestorePoint>();
  for (const own of volumes) {
    for (const anchor of own.backups) {
      const [point] = restorePoints([anchor]);
      if (point === undefined || points.has(point.id)) continue;
      const parts = new Map(volumes.map((each) => [each, partnerOf(anchor, own, each)]));
      const backups = [...parts.values()].filter((each) => each !== undefined);
      const missing = needed.filter((each) => parts.get(each)?.isIncomplete !== false);
      points.set(point.id, { ...point, backups, missing, isComplete: missing.length === 0 });
    }
  }
  return [...points.values()].toSorted((a, b) => a.timeMs - b.timeMs);
}

/** What `--separately` takes for a volume that the point lacks (BAK59). */
export function nearestTo(point: RestorePoint, history: History): VolumeBackup | undefined {
  const all = defaultsOf(history);
  const inTarget = all.filter(({ target }) => target === point.backups[0]?.target);
  const apartMs = (each: VolumeBackup) => Math.abs(millisOf(dataTimeOf(each)) - point.timeMs);
  return (inTarget.length > 0 ? inTarget : all).toSorted((a, b) => apartMs(a) - apartMs(b))[0];
}
