/** Finds the restore point and the release that belong together, and what has to stop on the way there (BAK54). */
import { defaultPoint } from '../../../shared/model/backups/default-point.ts';
import { needsOf } from '../../../shared/model/depends-on.ts';
import { awaitedJobs, jobTest } from '../../../shared/model/services/releases.ts';
import { type RestorePoint, restorePoints } from '../../../shared/model/backups/restore-points.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import { millisOf, timestampOf } from '../../../shared/model/time.ts';
import { lacksWritesAt } from '../../../shared/model/backups/volume-rewinds.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import type { ListBackupsResponse } from '../../../shared/wire/gen/backups.ts';
import {
  type GetWayBackRequest,
  type Release,
  WayBack,
} from '../../../shared/wire/gen/releases.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { type VolumeRecord, VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../cluster/store/record-kind.ts';
import type { View } from '../../cluster/store/view.ts';
import { backupStateOf, lastPointOf } from './backup-state.ts';
import { undecidedBackups } from './backups/unknown.ts';
import { settingsOf, volumeRecords } from './stored.ts';
import type { ReleasesContext } from '../releases/context.ts';
import { dataOfJob, originOf, releaseAt, volumesOf } from './restored-data.ts';
import { get } from '../releases/service.ts';
import { serviceDigests, servicesOf } from '../releases/snapshot.ts';
import { releasesOf } from '../releases/stored.ts';

type Context = ReleasesContext & {
  /** Reads the backup targets. @throws RpcError, also at the timeout */
  readonly backupsOf: (stack: string, timeoutMs: number) => Promise<ListBackupsResponse>;
};

const WAIT_MS_MAX = 60_000;

const nameOf = ({ annotations }: ServiceSpec): string => annotations.name;
const neededBy = ({ annotations }: ServiceSpec): string[] =>
  needsOf(annotations.labels).map(({ name }) => name);
const jobsOf = (releases: readonly Release[]): string[] => [
  ...new Set(releases.flatMap(({ jobs }) => jobs)),
];

/**
 * The services that await a job or differ from the release, and their dependents. An unchanged database keeps
 * running, because `after_restore` needs its task.
 *
 * @param released undefined if the release is gone, so that only the dependencies of jobs keep running
 */
function servicesToStop(
  view: View,
  stack: string,
  released: readonly ServiceSpec[] | undefined,
): Pick<WayBack, 'stop' | 'isStopped'> {
  const specs = servicesOf(view, stack).map(({ spec }) => spec);
  const isJob = jobTest(specs);
  const servers = specs.filter((spec) => !isJob(spec));
  const ofJobs = new Set(specs.filter(isJob).flatMap(neededBy));
  const digestOf = (spec: ServiceSpec): string => serviceDigests(view, spec)[1];
  const kept = released ?? servers.filter((spec) => ofJobs.has(nameOf(spec)));
  const digests = new Set(kept.map(digestOf));
  const stopped = new Set(
    servers.filter((spec) => awaitedJobs(spec).length > 0 || !digests.has(digestOf(spec))),
  );
  // A set's iterator also visits the entries that are added meanwhile.
  for (const spec of stopped)
    for (const other of servers) if (neededBy(other).includes(nameOf(spec))) stopped.add(other);
  return {
    stop: [...stopped].map(nameOf).toSorted(),
    isStopped: stopped.values().every(isStopped),
  };
}

function stepsTo(
  context: Context,
  stack: string,
  release: Release | undefined,
): Pick<WayBack, 'release' | 'isKept' | 'stop' | 'isStopped'> {
  const number = release?.number ?? 0;
  const stored = release?.restorable ? get(context, { stack, number, before: false }) : undefined;
  return {
    release: number,
    isKept: stored?.missing.length === 0,
    ...context.store.view((view) => servicesToStop(view, stack, stored?.specs.services)),
  };
}

/** For data that is about to be restored. It may also be newer than the running release. */
function ofData(
  context: Context,
  { stack, number: tagged, dataAt }: GetWayBackRequest,
  releases: readonly Release[],
): WayBack {
  // The backup knows its release best. A later release of that number is of a stack that was created again.
  const candidates = releases.filter(({ number }) => tagged === 0 || number === tagged);
  const release = releaseAt(candidates, millisOf(dataAt));
  const ends = [release, releaseAt(releases, Infinity)].map((each) =>
    originOf(releases, each?.number ?? 0),
  );
  const between = releases.filter(
    ({ number }) => number > Math.min(...ends) && number <= Math.max(...ends),
  );
  return WayBack.create({ ...stepsTo(context, stack, release), jobs: jobsOf(between) });
}

type Point = Pick<RestorePoint, 'id' | 'release' | 'timeMs'> & {
  readonly backups: readonly { readonly name: string }[];
};

type Volumes = readonly Stored<VolumeRecord>[];

/** The last point of the wanted volumes, if it is complete and the same for all. The store has it, so no target is read. */
function newestPoint(view: View, wanted: Volumes, all: Volumes): Point | undefined {
  const recordId = wanted[0]?.id ?? '';
  const point = lastPointOf(view, recordId);
  if (point === undefined || !point.isComplete || point.release === 0) return undefined;
  const parts = all.filter(({ id }) => lastPointOf(view, id)?.id === point.id);
  if (!wanted.every((each) => parts.includes(each))) return undefined;
  // Only the earlier points can tell whether an empty volume has lost its data.
  if (parts.some(({ id }) => backupStateOf(view, id)?.wasEmpty)) return undefined;
  const timeMs = millisOf(backupStateOf(view, recordId)?.lastAt);
  return { ...point, timeMs, backups: parts.map(({ value }) => value) };
}

/** The last of the targets' points that fits. */
async function listedPoint(
  listing: Promise<ListBackupsResponse>,
  records: readonly VolumeRecord[],
  fits: (point: RestorePoint) => boolean,
): Promise<Point | 'none' | 'unread'> {
  try {
    const { backups, errors } = await listing;
    const points = restorePoints(backups).filter(fits);
    // A volume that the later releases have added is in no earlier point.
    const present = new Set(points.flatMap((point) => point.backups.map(({ name }) => name)));
    const names = records.map(({ name }) => name).filter((name) => present.has(name));
    return defaultPoint(points, names) ?? (errors.length > 0 ? 'unread' : 'none');
  } catch (error) {
    if (error instanceof RpcError) return 'unread';
    throw error;
  }
}

/** The stack's volumes that a restore point should have, and the names of all. */
function dataOf(view: View, stack: string) {
  const all = volumesOf(view, servicesOf(view, stack));
  const backedUp = all.filter(({ id }) => backupStateOf(view, id) !== undefined);
  const regular = backedUp.filter(({ value }) => settingsOf(view, value)?.backup !== undefined);
  const wanted = regular.length > 0 ? regular : backedUp;
  const records = wanted.map(({ value }) => value);
  const newest = newestPoint(view, wanted, backedUp);
  // The restore would take the stack's name for that volume's full or short name.
  const isAmbiguous = [stack, `${stack}_${stack}`].some(
    (name) => volumeRecords.find(view, name).length > 0,
  );
  return {
    allNames: all.flatMap(({ value }) => (value.hasOnlySentFiles ? [] : value.name)),
    records,
    newest,
    isAmbiguous,
  };
}

/** Whether these parts have every volume that should have been backed up before the release, and some of the data of its jobs. */
function canUndo(view: View, { stack, time, jobs }: Release, parts: readonly string[]): boolean {
  const services = servicesOf(view, stack);
  const earlier = volumesOf(view, services)
    .filter(({ id }) => millisOf(view.resources.get(id)?.meta.createdAt) < millisOf(time))
    .map(({ value }) => value)
    .filter(({ state, hasOnlySentFiles }) => state !== VolumeRecordState.NEW && !hasOnlySentFiles);
  const isPart = ({ name }: VolumeRecord): boolean => parts.includes(name);
  // A database may be backed up through a dump in another of its volumes.
  const changed = services
    .filter(({ spec }) => jobs.includes(nameOf(spec)))
    .flatMap((job) => dataOfJob(view, job, services));
  return (
    earlier.every((each) => isPart(each) || settingsOf(view, each)?.backup === undefined) &&
    (changed.length === 0 || changed.some(isPart))
  );
}

async function ofRollback(
  context: Context,
  { stack, number, isFailed, waitMs }: GetWayBackRequest,
  releases: readonly Release[],
): Promise<WayBack> {
  const target = releases.find((each) =>
    isFailed ? each.number < number && each.outcome === 'succeeded' : each.number === number,
  );
  const { allNames, records, newest, isAmbiguous } = context.store.view((view) =>
    dataOf(view, stack),
  );
  if (target === undefined || allNames.length === 0) return WayBack.create();
  const isInData = (timeMs: number): boolean =>
    records.length === 0 || records.some((record) => !lacksWritesAt(record, timeMs));
  const runs = releases.filter(({ jobs, time }) => jobs.length > 0 && isInData(millisOf(time)));
  const later = runs.filter((each) => each.number > target.number);
  const known = WayBack.create({
    jobs: jobsOf(later),
    jobReleases: later.map((each) => each.number).toReversed(),
    release: target.number,
  });
  const first = later.at(-1);
  if (first === undefined || records.length === 0) return known;
  // A point from the middle of a migration fits no release. After a failed release, the stack has run on that data.
  const isEarlier = ({ timeMs, apartMs, unfinishedRelease }: RestorePoint): boolean =>
    timeMs + apartMs < millisOf(first.time) &&
    !runs.some((each) => each.number === unfinishedRelease && each.outcome !== 'failed');
  const point =
    newest !== undefined && newest.release < first.number
      ? newest
      : await listedPoint(
          context.backupsOf(stack, Math.min(waitMs, WAIT_MS_MAX)),
          records,
          isEarlier,
        );
  if (typeof point === 'string') return { ...known, isUnread: point === 'unread' };
  const own = releaseAt(releases, point.timeMs);
  const fitsTarget =
    own !== undefined &&
    !runs.some((each) => each.number > own.number && each.number <= target.number);
  const parts = point.backups.map(({ name }) => name);
  if (!context.store.view((view) => canUndo(view, first, parts))) return known;
  const steps = stepsTo(context, stack, fitsTarget ? target : own);
  return {
    ...known,
    ...steps,
    release: steps.release || point.release,
    pointId: point.id,
    pointAt: timestampOf(point.timeMs),
    restore: isAmbiguous ? parts : [stack],
    lacking: allNames.filter((name) => !parts.includes(name)),
  };
}

export async function wayBack(context: Context, request: GetWayBackRequest): Promise<WayBack> {
  const stored = context.store.view((view) => releasesOf(view, request.stack));
  const releases = stored.map(({ release }) => release);
  if (request.dataAt !== undefined) return ofData(context, request, releases);
  const way = await ofRollback(context, request, releases);
  const unknown = context.store
    .view(undecidedBackups)
    .findLast(({ stack }) => stack === request.stack);
  return { ...way, unknownPointId: unknown?.pointId ?? '' };
}
