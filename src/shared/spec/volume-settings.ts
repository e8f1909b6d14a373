/** The settings for a volume's copies and backups: their defaults, their limits, and how they are shown. */
import { shellWordIn } from '../model/backups/backup-hooks.ts';
import { targetNameProblem } from '../model/backups/backups.ts';
import { durationMs, durationOf, durationText } from '../model/time.ts';
import type {
  VolumeBackupSettings,
  VolumeCopySettings,
  VolumeDrillSettings,
  VolumeFailoverSettings,
  VolumeSettings,
} from '../wire/gen/volume_records.ts';
import { ScheduleError, timesOf } from './cron.ts';
import { SyntaxProblem } from './syntax/problem.ts';

export const DEFAULT_COPIES: VolumeCopySettings = {
  count: 1,
  every: durationOf(5 * 60_000),
  failover: undefined,
  noPause: false,
};

export const RETENTION_KEYS = ['last', 'hourly', 'daily', 'weekly', 'monthly', 'yearly'] as const;

const COPIES_MAX = 5;
const EVERY_MIN_MS = 10_000;
const MAX_PAUSE_MIN_MS = 1000;
const MAX_PAUSE_MAX_MS = 600_000;
/** Of a backup's schedule, hooks and patterns together. */
const BACKUP_TEXT_MAX = 16_384;
const DRILL_TIMEOUT = { minMs: 5000, maxMs: 86_400_000 } as const;

const AFTER_MIN_MS = 30_000;
const AFTER_MAX_MS = 86_400_000;

export const DEFAULT_FAILOVER: VolumeFailoverSettings = {
  after: durationOf(5 * 60_000),
  maxLoss: durationOf(15 * 60_000),
};

export const FAILOVER_NEEDS_COPY = 'automatic failover needs at least one standby copy';

/** @throws SyntaxProblem */
export function countOf(text: string): number {
  if (/^\d{1,6}$/.test(text)) return Number(text);
  throw new SyntaxProblem(`"${text}" is not a whole number from 0 to 999999`);
}

function backupProblem(backup: VolumeBackupSettings): string | undefined {
  const { to, schedule, timezone, keep, before, after, afterRestore, exclude } = backup;
  if (to === '') return 'a backup needs a target; create one with "skein backup target create"';
  const ofName = targetNameProblem(to);
  if (ofName !== undefined) return `invalid backup target: ${ofName}`;
  const text = [schedule, timezone, ...before, ...after, ...afterRestore, ...exclude].join(' ');
  if (text.length > BACKUP_TEXT_MAX)
    return `a backup's schedule, hooks and patterns are limited to ${BACKUP_TEXT_MAX} characters`;
  if (text.includes('\0') || exclude.some((pattern) => /^\s*$|[\r\n]/.test(pattern)))
    return 'a hook or pattern of a backup is empty or contains a control character';
  if (!/^(?:[a-z\d][\w.-]{0,127})?$/i.test(backup.service))
    return 'the service for the hooks of a backup must be the name of a service';
  if (keep !== undefined && RETENTION_KEYS.every((key) => keep[key] === 0))
    return 'the retention must keep at least one backup';
  if (timezone !== '' && schedule === '' && !backup.drill?.schedule)
    return 'a time zone needs a backup schedule';
  return (
    scheduleProblem(schedule, timezone) ?? (backup.drill && drillProblem(backup.drill, timezone))
  );
}

function drillProblem(
  { schedule, timeout, check }: VolumeDrillSettings,
  timezone: string,
): string | undefined {
  if (!check[0]?.trim())
    return 'a restore drill needs a check: a command that fails unless the data is there, because a database also starts on an empty volume';
  const text = [schedule, ...check].join(' ');
  if (text.length > BACKUP_TEXT_MAX)
    return `a drill's schedule and check are limited to ${BACKUP_TEXT_MAX} characters`;
  if (text.includes('\0')) return 'the check of a drill contains a control character';
  const word = shellWordIn(check);
  if (word !== undefined)
    return `the check of a drill contains ${word}, but runs without a shell; write it as sh -c 'COMMAND'`;
  const timeoutMs = durationMs(timeout, DRILL_TIMEOUT.minMs);
  if (timeoutMs < DRILL_TIMEOUT.minMs || timeoutMs > DRILL_TIMEOUT.maxMs)
    return 'the timeout of a drill must be from 5s to 24h';
  return scheduleProblem(schedule, timezone);
}

function scheduleProblem(schedule: string, timezone: string): string | undefined {
  if (schedule === '') return undefined;
  try {
    timesOf(timezone === '' ? schedule : `CRON_TZ=${timezone} ${schedule}`);
    return undefined;
  } catch (error) {
    if (error instanceof ScheduleError) return error.message;
    throw error;
  }
}

const spanText = (span: VolumeCopySettings['every']): string => durationText(span ?? durationOf(0));

function failoverProblem({ count, every, failover }: VolumeCopySettings): string | undefined {
  if (failover === undefined) return undefined;
  if (count === 0) return FAILOVER_NEEDS_COPY;
  const afterMs = durationMs(failover.after);
  if (afterMs < AFTER_MIN_MS || afterMs > AFTER_MAX_MS)
    return 'the delay of an automatic failover (after) must be from 30s to 24h';
  return durationMs(failover.maxLoss) > durationMs(every)
    ? undefined
    : `max_loss (${spanText(failover.maxLoss)}) must be longer than the time between copies (${spanText(every)})`;
}

const failoverText = ({ failover }: VolumeCopySettings): string =>
  failover === undefined
    ? ''
    : `, automatic failover after ${spanText(failover.after)} with max_loss ${spanText(failover.maxLoss)}`;

export function settingsProblem({ copies, maxPause, backup }: VolumeSettings): string | undefined {
  if (copies !== undefined && copies.count > COPIES_MAX)
    return `a volume can have at most ${COPIES_MAX} copies`;
  if (copies !== undefined && durationMs(copies.every) < EVERY_MIN_MS)
    return 'the time between copies must be at least 10s';
  const pauseMs = durationMs(maxPause, MAX_PAUSE_MIN_MS);
  if (pauseMs < MAX_PAUSE_MIN_MS || pauseMs > MAX_PAUSE_MAX_MS)
    return 'the maximum pause must be from 1s to 10m';
  return (copies && failoverProblem(copies)) ?? (backup && backupProblem(backup));
}

const whenText = ({ schedule }: { readonly schedule: string }): string =>
  schedule === '' ? 'on request' : `at "${schedule}"`;

/** Each part in a few words, by its key in files. */
export function settingsTexts({
  copies,
  maxPause,
  backup,
}: VolumeSettings): Readonly<Record<string, string>> {
  const drills = backup?.drill ? `, drills ${whenText(backup.drill)}` : '';
  return {
    copies:
      copies?.every === undefined
        ? 'none'
        : `${copies.count} every ${durationText(copies.every)}${copies.noPause ? ' without a pause' : ''}${failoverText(copies)}`,
    max_pause: maxPause === undefined ? 'default' : durationText(maxPause),
    backup: backup === undefined ? 'none' : `to ${backup.to} ${whenText(backup)}${drills}`,
  };
}
