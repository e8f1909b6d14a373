/** Restore points: the backups that one command or one schedule has made of a stack's volumes (BAK30). */
import type { BackupPointPart, VolumeBackup } from '../../wire/gen/backups.ts';
import type { Timestamp } from '../../wire/gen/well-known.ts';
import { shortBackupId } from './backups.ts';
import { millisOf } from '../time.ts';
import { titleAmong } from '../data/volume-titles.ts';
import { plainTime } from '../../wire/runtime.ts';

export type RestorePoint = {
  readonly id: string;
  /** Empty outside stacks, and if an older version made the point. */
  readonly stack: string;
  /** The release that the data belongs to; 0 if that is unknown. */
  readonly release: number;
  /** Unless 0, the release that was being deployed or had failed. The data may have some of its migrations. */
  readonly unfinishedRelease: number;
  /** Every part has what was written before this time. */
  readonly timeMs: number;
  /** Between the oldest and the newest data; 0 for one instant. */
  readonly apartMs: number;
  /** One for each volume. */
  readonly backups: readonly VolumeBackup[];
  /** The volumes whose backup is absent, or may lack files. */
  readonly missing: readonly BackupPointPart[];
  readonly isComplete: boolean;
};

/** The earliest versions did not tag their backups, so each of those is a point of its own. */
export const pointIdOf = ({ pauseId, id }: VolumeBackup): string => shortBackupId(pauseId || id);

/** Such a point is restored only if a user names it (BAK71). */
export const isOfOtherCluster = ({ backups }: RestorePoint): boolean =>
  backups.some((backup) => backup.isOfOtherCluster);

/** While there is such a point, a restore needs an ID (BAK78). */
export const isUnknown = ({ backups }: RestorePoint): boolean =>
  backups.some((backup) => backup.isUnknown);

export const isOfDeployer = ({ backups }: RestorePoint): boolean =>
  backups.some(({ point }) => point?.isOfDeployer);

/** Backups of the earliest versions have no time of the leader, so that of their node has to do. */
const snapshotTimeOf = ({ createdAt }: VolumeBackup): Timestamp | undefined =>
  createdAt && plainTime(createdAt);

/** When the data was captured. The parts of one instant are stored one after the other, so their snapshots' times differ. */
export const dataTimeOf = (backup: VolumeBackup): Timestamp | undefined =>
  backup.point?.earliest ?? snapshotTimeOf(backup);

/** Early versions kept only the newest backup of a volume that has always been empty. It fits the earlier points. */
function emptySince(all: readonly VolumeBackup[], recordId: string, timeMs: number) {
  const oldest = all.find((each) => each.recordId === recordId);
  return oldest?.isEmpty === true &&
    !oldest.point?.latest &&
    millisOf(snapshotTimeOf(oldest)) > timeMs
    ? [oldest]
    : [];
}

function pointOf(own: readonly VolumeBackup[], all: readonly VolumeBackup[]) {
  const described = own.flatMap(({ point }) => point ?? []);
  const parts = described[0]?.parts ?? own.map(({ recordId, name }) => ({ recordId, name }));
  const times = own
    .flatMap((each) => [dataTimeOf(each), each.point?.latest ?? snapshotTimeOf(each)])
    .map((time) => millisOf(time));
  const timeMs = Math.min(...times);
  const backups = [...new Set(parts.map(({ recordId }) => recordId))].flatMap(
    (id) => own.findLast(({ recordId }) => recordId === id) ?? emptySince(all, id, timeMs),
  );
  const missing = parts.filter((part) =>
    backups.every(({ recordId, isIncomplete }) => recordId !== part.recordId || isIncomplete),
  );
  // Early versions stored the volumes of one pause one after the other.
  const isOnePause = described.length === 0 && new Set(own.map(({ node }) => node)).size === 1;
  // A deploy may have come between parts that are apart.
  const releases = described.map(({ release }) => release);
  const isOneRelease = new Set(releases).size === 1;
  return {
    stack: described[0]?.stack ?? '',
    release: isOneRelease ? Math.max(...releases) : 0,
    unfinishedRelease: Math.max(
      0,
      ...described.map(({ unfinishedRelease }) => unfinishedRelease),
      ...(isOneRelease ? [] : releases),
    ),
    timeMs,
    apartMs: isOnePause || backups.length === 1 ? 0 : Math.max(...times) - timeMs,
    backups,
    missing,
    isComplete: missing.length === 0,
  };
}

/**
 * The oldest first.
 * @param backups the oldest first, of all volumes of the points: a part that is not listed counts as missing
 */
export const restorePoints = (backups: readonly VolumeBackup[]): readonly RestorePoint[] =>
  Array.from(
    Map.groupBy(backups, ({ pauseId, id }) => pauseId || id),
    ([key, own]) => ({ id: shortBackupId(key), ...pointOf(own, backups) }),
  ).toSorted((a, b) => a.timeMs - b.timeMs);

/** How far apart the parts are, such as "one instant" or "up to 16s apart". */
export function apartText({ apartMs, backups }: RestorePoint): string {
  const seconds = Math.ceil(apartMs / 1000);
  const live = backups
    .filter(({ point }) => point?.isLive)
    .map(({ name, point }) => titleAmong(name, point?.anonymousMounts));
  if (live.length === 0) return apartMs === 0 ? 'one instant' : `up to ${seconds}s apart`;
  return backups.length === 1
    ? 'without a pause'
    : `${seconds}s apart, plus the time to read ${live.join(', ')} without a pause`;
}
