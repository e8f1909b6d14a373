/** Which restore points the retention removes (BAK34, BAK36 to BAK38, BAK75). */
import {
  isOfDeployer,
  type RestorePoint,
} from '../../../../shared/model/backups/restore-points.ts';
import { VolumeRetention } from '../../../../shared/wire/gen/volume_records.ts';
import { KEEP_ALL } from './volume-backup.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

const DEPLOYERS_KEEP = VolumeRetention.create({ last: 5 });

/** As in restic: the newest of each of the last periods that have any. Periods are in UTC, and weeks begin on Monday. */
function keptBy(keep: VolumeRetention, points: readonly RestorePoint[]): readonly RestorePoint[] {
  const newestOfEach = (count: number, periodOf: (ms: number) => number | string) =>
    [...new Map(points.map((point) => [periodOf(point.timeMs), point])).values()]
      .toReversed()
      .slice(0, count);
  return [
    ...points.slice(-Math.max(1, keep.last)),
    ...newestOfEach(keep.hourly, (ms) => Math.floor(ms / HOUR_MS)),
    ...newestOfEach(keep.daily, (ms) => Math.floor(ms / DAY_MS)),
    ...newestOfEach(keep.weekly, (ms) => Math.floor((ms / DAY_MS + 3) / 7)),
    ...newestOfEach(keep.monthly, (ms) => new Date(ms).toISOString().slice(0, 7)),
    ...newestOfEach(keep.yearly, (ms) => new Date(ms).getUTCFullYear()),
  ];
}

const lastBegunRelease = ({ release = 0, unfinishedRelease = 0 } = {}): number =>
  Math.max(release, unfinishedRelease);

/**
 * The ways back from a bad migration, which the next backup of the same day would otherwise displace. The stack may
 * have run on the data of an unfinished release, but that data may also have only a part of its migrations.
 */
function lastOfPreviousRelease(points: readonly RestorePoint[]): (RestorePoint | undefined)[] {
  const current = lastBegunRelease(points.at(-1));
  const isEarlier = (release: number): boolean => release > 0 && release < current;
  return [
    points.findLast(({ release }) => isEarlier(release)),
    points.findLast((point) => isEarlier(lastBegunRelease(point))),
  ];
}

const volumesOf = ({ backups, missing }: RestorePoint): ReadonlySet<string> =>
  new Set([...backups, ...missing].map(({ recordId }) => recordId));

const filledOf = ({ backups }: RestorePoint): ReadonlySet<string> =>
  new Set(backups.flatMap(({ recordId, isEmpty }) => (isEmpty ? [] : recordId)));

/** The points for which no newer one has all their volumes, with data wherever they have data. */
function unreplaced(points: readonly RestorePoint[]): readonly RestorePoint[] {
  const found: RestorePoint[] = [];
  for (const point of points.toReversed()) {
    const replaces = (newer: RestorePoint): boolean =>
      volumesOf(newer).isSupersetOf(volumesOf(point)) &&
      filledOf(newer).isSupersetOf(filledOf(point));
    if (!found.some(replaces)) found.push(point);
  }
  return found;
}

function expiredAmong(
  points: readonly RestorePoint[],
  retentions: ReadonlyMap<string, VolumeRetention>,
): readonly RestorePoint[] {
  // A part whose volume is gone may be in a target that was not read.
  const mayBeComplete = ({ missing }: RestorePoint): boolean =>
    missing.every(({ recordId }) => !retentions.has(recordId));
  const kept = new Set<RestorePoint | undefined>([
    ...unreplaced(points.filter(({ isComplete }) => isComplete)),
    ...unreplaced(points.filter(mayBeComplete)),
  ]);
  for (const [id, keep] of retentions) {
    const partOf = ({ backups }: RestorePoint) => backups.find(({ recordId }) => recordId === id);
    kept.add(points.findLast(partOf));
    const usable = points.filter((point) => {
      const part = partOf(point);
      return part !== undefined && !part.isEmpty && !part.isIncomplete;
    });
    const complete = usable.filter(({ isComplete }) => isComplete);
    const shared = complete.filter(({ backups }) => backups.length > 1);
    // Each kind is counted by itself, so that a lesser point displaces no better one.
    for (const point of [usable, complete, shared].flatMap((kind) => keptBy(keep, kind)))
      kept.add(point);
    for (const point of [complete, shared].flatMap(lastOfPreviousRelease)) kept.add(point);
  }
  return points.filter((point) => !kept.has(point));
}

/**
 * Deployers' points are counted apart, so the others are kept as if those did not exist.
 *
 * @param points the oldest first
 * @param retentions by record ID, of the volumes whose repositories were read
 * @param migrationsMs when the stack's stored releases with a job began
 */
export function expiredPoints(
  points: readonly RestorePoint[],
  retentions: ReadonlyMap<string, VolumeRetention>,
  migrationsMs: readonly number[],
): readonly RestorePoint[] {
  const ofDeployers = points.filter(isOfDeployer);
  const others = points.filter((point) => !isOfDeployer(point));
  const counts = new Map(
    Array.from(retentions, ([id, keep]) => [id, keep === KEEP_ALL ? keep : DEPLOYERS_KEEP]),
  );
  const waysBack = migrationsMs.flatMap((ms) =>
    unreplaced(ofDeployers.filter((each) => each.isComplete && each.timeMs + each.apartMs < ms)),
  );
  return [
    ...expiredAmong(others, retentions),
    ...expiredAmong(ofDeployers, counts).filter((point) => !waysBack.includes(point)),
  ];
}
