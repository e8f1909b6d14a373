/** Decides what happens when a scheduled job's next run is due. */
import { awaitsFirstRun } from '../../../../shared/model/services/schedule.ts';
import { millisOf, secondText, timestampOf } from '../../../../shared/model/time.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { JobStatus, UpdateStatus } from '../../../../shared/wire/gen/types.ts';
import type { Outcome } from '../services/core/progress.ts';

/** A run that starts later than this counts as missed. */
const LATE_MS = 60_000;
/** Notes kept per service. */
const NOTES_MAX = 5;

/** The time up to which the job's schedule has been handled. */
export const seenMs = ({ meta, jobStatus, updateStatus }: Service): number =>
  Math.max(millisOf(updateStatus?.startedAt), millisOf(jobStatus?.lastExecution)) ||
  millisOf(meta.createdAt);

/** The job with its stored times set back to `nowMs`, from which its schedule continues. */
export function seenAt(service: Service, nowMs: number): Service {
  const { jobStatus, updateStatus } = service;
  const now = timestampOf(nowMs);
  const isAhead = jobStatus !== undefined && millisOf(jobStatus.lastExecution) > nowMs;
  return {
    ...service,
    jobStatus: isAhead ? { ...jobStatus, lastExecution: now } : jobStatus,
    updateStatus: UpdateStatus.create({ ...updateStatus, startedAt: now }),
  };
}

/** How long the last run had lasted when another was last skipped for it; 0 if none was. */
export function overrunMs({ jobStatus, updateStatus }: Service): number {
  const [, due] = /run of (\S+) skipped: .*$/.exec(updateStatus?.message ?? '') ?? [];
  return due === undefined ? 0 : Math.max(0, Date.parse(due) - millisOf(jobStatus?.lastExecution));
}

/** The outcome of the last run. */
export type Last =
  | Outcome
  /** Its remaining tasks cannot be placed, and have an outdated spec. */
  | { readonly kind: 'stuck'; readonly err: string };

/** The updated service and its new notes. */
export type RunUpdate = { readonly changed: Service; readonly notes: readonly string[] };

/** A note's run and outcome, without the reason. */
const gistOf = (note: string): string | undefined => note.split(': ')[0];

/**
 * Jobs have no updates, so notes about their runs are stored in the update status, which every
 * client shows.
 */
function withNotes(service: Service, all: readonly string[]): RunUpdate {
  const recorded = (service.updateStatus?.message ?? '').split('\n').filter((note) => note !== '');
  const notes = all.filter((note) => !recorded.map(gistOf).includes(gistOf(note)));
  const message = [...recorded, ...notes].slice(-NOTES_MAX).join('\n');
  const updateStatus = UpdateStatus.create({ startedAt: service.updateStatus?.startedAt, message });
  return { changed: { ...service, updateStatus }, notes };
}

function endNotes({ jobStatus }: Service, last: Last): readonly string[] {
  if (last.kind !== 'failed' && last.kind !== 'stuck') return [];
  const what = last.kind === 'failed' ? 'failed' : 'given up';
  const why = last.err.replaceAll('\n', ' ');
  return [`run of ${secondText(millisOf(jobStatus?.lastExecution))} ${what}: ${why}`];
}

/** Adds a note if the last run failed and has none yet. */
export const withFailure = (service: Service, last: Last): RunUpdate =>
  withNotes(service, last.kind === 'failed' ? endNotes(service, last) : []);

/** Starts the next run, or adds a note that it was skipped. */
export function nextRun(service: Service, last: Last, dueMs: number, nowMs: number): RunUpdate {
  const now = timestampOf(nowMs);
  const seen = {
    ...service,
    updateStatus: UpdateStatus.create({ ...service.updateStatus, startedAt: now }),
  };
  const isFirst = awaitsFirstRun(service);
  if (!isFirst && last.kind === 'open') {
    return withNotes(seen, [
      `run of ${secondText(dueMs)} skipped: the previous run had not finished`,
    ]);
  }
  const notes = [...endNotes(service, last)];
  if (nowMs - dueMs > LATE_MS) {
    notes.push(`run of ${secondText(dueMs)} missed; started late at ${secondText(nowMs)}`);
  }
  const index = (service.jobStatus?.jobIteration.index ?? 0) + (isFirst ? 0 : 1);
  const jobStatus = JobStatus.create({ jobIteration: { index }, lastExecution: now });
  return withNotes({ ...seen, jobStatus }, notes);
}
