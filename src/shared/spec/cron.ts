/** Reads cron's syntax, and computes when a time comes next: nothing is timed here. */
import { Cron } from 'croner';
import { isJob } from '../model/checks/service-checks.ts';
import { scheduleOf, zoneOf } from '../model/services/schedule.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';

/** What is wrong with a schedule, in words. */
export class ScheduleError extends Error {
  override readonly name = 'ScheduleError';
}

const HOW = 'specify minute, hour, day of the month, month and day of the week, e.g. "0 3 * * *"';
const FIELDS = 5;

const LENGTH_MAX = 1000;
const TOO_LONG = `a schedule is limited to ${LENGTH_MAX} characters`;
/** Older versions stored schedules of any length. Those keep running, up to this length without their padding. */
const STORED_LENGTH_MAX = 10_000;

const withoutRepeats = (field: string): string => [...new Set(field.split(','))].join(',');

/** The first time after one, in milliseconds; undefined when there is none. */
export type Times = (afterMs: number) => number | undefined;

/**
 * `0 3 * * *` or `@daily`, in UTC; with `CRON_TZ=Europe/Berlin` before it in that time zone.
 *
 * @throws ScheduleError
 */
export function timesOf(text: string): Times {
  const words = text.split(/\s+/).filter((word) => word !== '');
  const named = zoneOf(text);
  const zone = named ?? 'UTC';
  const fields = words.length - (named === undefined ? 0 : 1);
  const pattern = words
    .slice(words.length - fields)
    .map(withoutRepeats)
    .join(' ');
  if (pattern.length + zone.length > STORED_LENGTH_MAX) throw new ScheduleError(TOO_LONG);
  if (!pattern.startsWith('@') && fields !== FIELDS) {
    throw new ScheduleError(
      `a schedule needs ${FIELDS} fields, but this one has ${fields}; ${HOW}`,
    );
  }
  if (!isZone(zone)) {
    throw new ScheduleError(
      `"${zone}" is not a time zone; use a name such as CRON_TZ=Europe/Berlin 0 3 * * *`,
    );
  }
  const cron = read(pattern, zone);
  const times: Times = (afterMs) => cron.nextRun(new Date(afterMs))?.getTime();
  if (times(0) === undefined) throw new ScheduleError(`"${pattern}" never matches a date`);
  return times;
}

/** What is wrong with the schedule of a service, if it has one. */
export function scheduleProblem(spec: ServiceSpec): string | undefined {
  const text = scheduleOf(spec);
  if (text === undefined) return undefined;
  if (!isJob(spec)) return 'only a job can have a schedule; use mode replicated-job or global-job';
  if (text.length > LENGTH_MAX) return `${TOO_LONG}, but this one has ${text.length}`;
  try {
    timesOf(text);
    return undefined;
  } catch (error) {
    if (error instanceof ScheduleError) return error.message;
    throw error;
  }
}

function isZone(zone: string): boolean {
  try {
    return new Intl.DateTimeFormat('en', { timeZone: zone }).format(0) !== '';
  } catch {
    return false;
  }
}

/** The last value of each field. */
const FIELD_ENDS = [59, 23, 31, 12, 6];

/** Writes `5/15` as `5-59/15`, which is what it means to Kubernetes. Croner accepts only the second form. */
const withStepRanges = (pattern: string): string =>
  pattern
    .split(/\s+/)
    .map((field, at) => field.replaceAll(/(?<=^|,)(\d+|[a-z]{3})\//gi, `$1-${FIELD_ENDS[at]}/`))
    .join(' ');

function read(pattern: string, timezone: string): Cron {
  try {
    return new Cron(withStepRanges(pattern), { timezone, mode: '5-part', paused: true });
  } catch (error) {
    const why = error instanceof Error ? error.message.replace(/^\w+: /, '') : String(error);
    throw new ScheduleError(`${why}; ${HOW}`, { cause: error });
  }
}
