/** Finds the restore point and the release that belong together, and what has to stop on the way there (BAK54). */
import { defaultPoint } from '../../shared/model/default-point.ts';
import { needsOf } from '../../shared/model/depends-on.ts';
import { awaitedJobs, jobTest } from '../../shared/model/releases.ts';
import { restorePoints } from '../../shared/model/restore-points.ts';
import { isStopped } from '../../shared/model/stopped.ts';
import { millisOf, timestampOf } from '../../shared/model/time.ts';
import { lacksWritesAt } from '../../shared/model/volume-rewinds.ts';
import { RpcError } from '../../shared/rpc/errors.ts';
import type { ListBackupsResponse } from '../../shared/wire/gen/backups.ts';
import { type GetWayBackRequest, type Release, WayBack } from '../../shared/wire/gen/releases.ts';
import type { ServiceSpec } from '../../shared/wire/gen/specs.ts';
import type { View } from '../store/view.ts';
import { backupStateOf } from './backup-state.ts';
import { settingsOf, volumeRecords } from './stored.ts';
import type { ReleasesContext } from '../releases/context.ts';
import { originOf, releaseAt, volumesOf } from './restored-data.ts';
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

/** The stack's volumes that a restore point should have, and the names of all. */
function dataOf(view: View, stack: string) {
  const all = volumesOf(view, servicesOf(view, stack));
  const backedUp = all.filter(({ id }) => backupStateOf(view, id) !== undefined);
  const regular = backedUp.filter(({ value }) => settingsOf(view, value)?.backup !== undefined);
  const records = (regular.length > 0 ? regular : backedUp).map(({ value }) => value);
  // The restore would take the stack's name for that volume's full or short name.
  const isAmbiguous = [stack, `${stack}_${stack}`].some(
    (name) => volumeRecords.find(view, name).length > 0,
  );
  return { allNames: all.map(({ value }) => value.name), records, isAmbiguous };
}

async function ofRollback(
  context: Context,
  { stack, number, isFailed, waitMs }: GetWayBackRequest,
  releases: readonly Release[],
): Promise<WayBack> {
  const target = releases.find((each) =>
    isFailed ? each.number < number && each.outcome === 'succeeded' : each.number === number,
  );
  const { allNames, records, isAmbiguous } = context.store.view((view) => dataOf(view, stack));
  if (target === undefined || allNames.length === 0) return WayBack.create();
  const isInData = (timeMs: number): boolean =>
    records.length === 0 || records.some((record) => !lacksWritesAt(record, timeMs));
  const runs = releases.filter(({ jobs, time }) => jobs.length > 0 && isInData(millisOf(time)));
  const later = runs.filter((each) => each.number > target.number);
  const known = WayBack.create({ jobs: jobsOf(later), release: target.number });
  if (later.length === 0 || records.length === 0) return known;
  let listed: ListBackupsResponse;
  try {
    listed = await context.backupsOf(stack, Math.min(waitMs, WAIT_MS_MAX));
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    return { ...known, isUnread: true };
  }
  const earlier = restorePoints(listed.backups).filter(
    ({ timeMs, apartMs, unfinishedRelease }) =>
      timeMs + apartMs < millisOf(later.at(-1)?.time) &&
      !runs.some((each) => each.number === unfinishedRelease),
  );
  // A volume that the later releases have added is in no earlier point.
  const present = new Set(earlier.flatMap(({ backups }) => backups.map(({ name }) => name)));
  const names = records.map(({ name }) => name).filter((name) => present.has(name));
  const point = defaultPoint(earlier, names);
  if (point === undefined) return { ...known, isUnread: listed.errors.length > 0 };
  const own = releaseAt(releases, point.timeMs);
  const fitsTarget =
    own !== undefined &&
    !runs.some((each) => each.number > own.number && each.number <= target.number);
  const parts = point.backups.map(({ name }) => name);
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
  return (request.dataAt === undefined ? ofRollback : ofData)(context, request, releases);
}
