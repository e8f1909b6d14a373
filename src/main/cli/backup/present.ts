/** Backups as table rows and as JSON. */
import {
  apartText,
  isOfDeployer,
  isOfOtherCluster,
  isUnknown,
  pointIdOf,
  type RestorePoint,
  dataTimeOf,
} from '../../../shared/model/backups/restore-points.ts';
import { millisOf, secondText } from '../../../shared/model/time.ts';
import type { VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import { ageText, agoText } from '../present/age.ts';
import type { Column } from '../present/table.ts';
import { titleAmong } from '../../../shared/model/data/volume-titles.ts';

export const backupTime = (backup: VolumeBackup): string =>
  secondText(millisOf(dataTimeOf(backup)));

export const backupAge = (backup: VolumeBackup, nowMs: number): string =>
  agoText(nowMs - millisOf(dataTimeOf(backup)));

export const backupTitle = ({ name, point }: VolumeBackup): string =>
  titleAmong(name, point?.anonymousMounts);

export const backupColumns = (nowMs: number): readonly Column<VolumeBackup>[] => [
  { title: 'id', cell: ({ id }) => id },
  { title: 'time', cell: backupTime },
  { title: 'created', cell: (backup) => backupAge(backup, nowMs) },
  { title: 'target', cell: ({ target }) => target },
  { title: 'node', cell: ({ node }) => node },
];

export const VOLUME_COLUMN: Column<VolumeBackup> = {
  title: 'volume',
  cell: ({ name }) => name,
  shown: backupTitle,
};

/** None if all rows are this cluster's. */
export function clusterColumns<T>(
  rows: readonly T[],
  backupsOf: (row: T) => readonly VolumeBackup[],
): Column<T>[] {
  const cell = (row: T): string => {
    if (backupsOf(row).some((each) => each.isUnknown)) return 'unknown';
    return backupsOf(row).some((each) => each.isOfOtherCluster) ? 'another' : 'this';
  };
  return rows.every((row) => cell(row) === 'this') ? [] : [{ title: 'cluster', cell }];
}

export const backupJson = (backup: VolumeBackup) => ({
  id: backup.id,
  volume: backup.name,
  volumeId: backup.recordId,
  time: backupTime(backup),
  target: backup.target,
  node: backup.node,
  empty: backup.isEmpty,
  incomplete: backup.isIncomplete,
  otherCluster: backup.isOfOtherCluster,
  unknown: backup.isUnknown,
  ...(backup.point && {
    point: pointIdOf(backup),
    stack: backup.point.stack,
    release: backup.point.release || null,
  }),
});

function releaseText({ release = 0, unfinishedRelease = 0 } = {}): string {
  if (unfinishedRelease > 0) return `${unfinishedRelease} (deploying or failed)`;
  return release === 0 ? '' : String(release);
}

export const POINT_OF_BACKUP_COLUMNS: readonly Column<VolumeBackup>[] = [
  { title: 'point', cell: pointIdOf },
  { title: 'release', cell: ({ point }) => releaseText(point) },
];

/** With their point, anonymous volumes get their titles. */
const namesOf = (volumes: readonly { readonly name: string }[], point?: RestorePoint): string =>
  volumes
    .map(({ name }) => titleAmong(name, point?.backups[0]?.point?.anonymousMounts))
    .toSorted()
    .join(', ');

const stateText = (point: RestorePoint): string =>
  point.isComplete ? apartText(point) : `incomplete, without ${namesOf(point.missing, point)}`;

export const isRunning = (
  { id, isComplete }: RestorePoint,
  runningIds: readonly string[],
): boolean => !isComplete && runningIds.includes(id);

export const pointColumns = (
  nowMs: number,
  runningIds: readonly string[],
): readonly Column<RestorePoint>[] => [
  { title: 'id', cell: ({ id }) => id },
  { title: 'time', cell: ({ timeMs }) => secondText(timeMs) },
  { title: 'created', cell: ({ timeMs }) => `${ageText(nowMs - timeMs)} ago` },
  { title: 'release', cell: releaseText },
  {
    title: 'captured',
    cell: (point) => (isRunning(point, runningIds) ? 'in progress' : stateText(point)),
  },
  {
    title: 'volumes',
    cell: ({ backups }) => namesOf(backups),
    shown: (point) => namesOf(point.backups, point),
  },
];

export function pointLine(point: RestorePoint): string {
  const { id, stack } = point;
  const release = releaseText(point);
  return `Restore point ${id}${stack && ` of stack ${stack}`}${release && `, release ${release}`}: ${stateText(point)}.`;
}

export const pointJson = (point: RestorePoint) => ({
  id: point.id,
  stack: point.stack,
  time: secondText(point.timeMs),
  release: point.release || null,
  unfinishedRelease: point.unfinishedRelease || null,
  apartMs: point.apartMs,
  complete: point.isComplete,
  otherCluster: isOfOtherCluster(point),
  unknown: isUnknown(point),
  byDeployer: isOfDeployer(point),
  missing: point.missing.map(({ name }) => name),
  backups: point.backups.map(backupJson),
});
