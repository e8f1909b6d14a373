/** When a volume's backup, its restore drill and its repository's maintenance are due. */
import { type Env, hostMs } from '../../../../../shared/kit/env.ts';
import { backoffMs } from '../../../../../shared/kit/backoff.ts';
import {
  CLOCKS_DIFFER_MS,
  isInFuture,
  millisOf,
  timestampOf,
} from '../../../../../shared/model/time.ts';
import { ScheduleError, type Times, timesOf } from '../../../../../shared/spec/cron.ts';
import type { VolumeBackupState } from '../../../../../shared/wire/gen/backups.ts';
import type {
  VolumeBackupSettings,
  VolumeFailure,
} from '../../../../../shared/wire/gen/volume_records.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
export const MAINTENANCE_INTERVAL_MS = 7 * DAY_MS;

/** The schedule with its time zone; empty if there is none. */
export function scheduleText(settings: VolumeBackupSettings | undefined): string {
  const { schedule = '', timezone = '' } = settings ?? {};
  return schedule === '' || timezone === '' ? schedule : `CRON_TZ=${timezone} ${schedule}`;
}

/** Parsing is slow, and the schedule of a failed backup is read at every poll. */
const parsed = new Map<string, Times>();

/** Another version may have stored a schedule that this one cannot read. Like an empty one, it has no times. */
function timesIn(schedule: string): Times {
  try {
    return parsed.getOrInsertComputed(schedule, timesOf);
  } catch (error) {
    if (error instanceof ScheduleError) return () => undefined;
    throw error;
  }
}

/** The state's fields for the first time from now on the host's clock. Times that were missed before it are skipped. */
export function nextDue(
  schedule: string,
  clocks: Clocks,
): Pick<VolumeBackupState, 'schedule' | 'dueAt'> {
  const dueMs = timesIn(schedule)(hostMs(clocks));
  return { schedule, dueAt: dueMs === undefined ? undefined : timestampOf(dueMs) };
}

export function failedAgain(
  before: VolumeFailure | undefined,
  error: string,
  nowMs: number,
): VolumeFailure {
  const at = timestampOf(nowMs);
  return { error, at, since: before?.since ?? at, count: (before?.count ?? 0) + 1 };
}

type Clocks = Pick<Env, 'nowMs' | 'wallMs'>;
type Scheduled = Pick<VolumeBackupState, 'schedule' | 'dueAt' | 'failure'>;

/** @param configuredMs when the settings last changed, which may have removed the cause of a failure */
export function isBackupDue(state: Scheduled, clocks: Clocks, configuredMs = 0): boolean {
  const failure = configuredMs > millisOf(state.failure?.at) ? undefined : state.failure;
  return isDue({ ...state, failure }, clocks, { firstMs: MINUTE_MS, maxMs: HOUR_MS });
}

/** Each drill downloads the whole backup, so it is retried less often. */
export const isDrillDue = (state: Scheduled, clocks: Clocks): boolean =>
  isDue(state, clocks, { firstMs: HOUR_MS, maxMs: DAY_MS });

/** A stored time beyond the schedule's next one was computed by a clock that was ahead, and is due at once. */
function isAwaited(schedule: string, dueMs: number, nowMs: number): boolean {
  if (!isInFuture(dueMs, nowMs)) return nowMs < dueMs;
  return dueMs <= (timesIn(schedule)(nowMs + CLOCKS_DIFFER_MS) ?? Infinity);
}

function isDue(
  { schedule, dueAt, failure }: Scheduled,
  clocks: Clocks,
  retry: Parameters<typeof backoffMs>[0],
): boolean {
  if (dueAt === undefined || isAwaited(schedule, millisOf(dueAt), hostMs(clocks))) return false;
  const nowMs = clocks.nowMs();
  if (failure === undefined || nowMs >= millisOf(failure.at) + backoffMs(retry, failure.count - 1))
    return true;
  return nowMs >= (timesIn(schedule)(millisOf(failure.at)) ?? Infinity);
}

/** Only after a backup, which shows that the target can be reached and may have left data to prune. */
export function isMaintenanceDue(state: VolumeBackupState): boolean {
  const { lastAt, maintainedAt, failure, maintenanceFailure } = state;
  if (lastAt === undefined || failure !== undefined) return false;
  if (maintenanceFailure !== undefined) {
    // A repeated check downloads all data.
    const delayMs = maintenanceFailure.count > 1 ? DAY_MS : 0;
    return millisOf(lastAt) > millisOf(maintenanceFailure.at) + delayMs;
  }
  return millisOf(lastAt) >= millisOf(maintainedAt) + MAINTENANCE_INTERVAL_MS;
}

/** Later, a command that loads a dump could overwrite what the service has stored since. */
const HOOK_RETRIES_MS = 5 * MINUTE_MS;

export const isHookGivenUp = ({ since, at }: VolumeFailure): boolean =>
  millisOf(at) - millisOf(since) >= HOOK_RETRIES_MS;

/** Most failures are of a database that is still starting, so the delay grows only to 10 seconds. */
export const isHookDue = (failure: VolumeFailure | undefined, nowMs: number): boolean =>
  failure === undefined || nowMs >= millisOf(failure.at) + Math.min(10_000, 1000 * failure.count);
