/** The only place that decides whether and when an ended task is restarted. */
import { hasComposeDefaults } from '../../../../../shared/model/compose-defaults.ts';
import { durationMs } from '../../../../../shared/model/time.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';
import type { Rules } from './rules.ts';
import { couldNotPrepare, endedByItself, lastReportMs, mayHaveStarted, neverRan } from './tasks.ts';
import { wasInterrupted } from '../../../../../shared/model/tasks/task-cause.ts';
import { FINAL_FAILURE_LABEL } from '../../../../../shared/model/services/default-restart.ts';
import { isRun } from '../../../../../shared/model/services/runs.ts';

export const RESTART = {
  /** Default delay between the end of a task and the start of the next. */
  delayMs: 5000,
  /**
   * A shorter delay is raised to this, so that a crash loop cannot flood the node and the raft log.
   */
  delayMinMs: 500,
  /**
   * A task that lasted this long since its creation is not in a crash loop, so `delayMinMs` does
   * not apply.
   */
  steadyMs: 1000,
  /**
   * For a service deployed from a Compose file, the default delay does not apply to a task that
   * lasted this long.
   */
  composeSteadyMs: 10_000,
  /**
   * The limit of the backoff, which doubles each time a task fails to prepare. A longer configured
   * restart delay overrides it.
   */
  retryMaxMs: 60_000,
  /**
   * How many of a large service's first slots act as *probes*. While all their tasks fail to
   * prepare, the other slots retry only every `retryMaxMs`.
   */
  probeSlots: 10,
  /** Only services with more replicas than this use `probeSlots`. */
  probesAbove: 100,
} as const;

export type Next = {
  /** Whether a replacement task is created. */
  readonly again: boolean;
  /** The earliest time to create the replacement, which is when it begins to prepare. */
  readonly createAtMs: number;
  /** The earliest time to start the replacement. */
  readonly startAtMs: number;
  /**
   * Whether the replacement is created before `createAtMs` if a task in one of the service's first
   * slots (`RESTART.probeSlots`) prepares successfully.
   */
  readonly awaitsProbeSlot?: boolean;
  /** Why the task is not replaced, if its status does not already show that. */
  readonly whyNot?: string;
};

const NEVER: Next = { again: false, createAtMs: 0, startAtMs: 0 };
const NOT_TWICE: Next = {
  ...NEVER,
  whyNot:
    'removed from its node and not replaced, because its restart ' +
    'condition is none; it may have done its work, and "service update --force" runs all tasks again',
};
const AT_ONCE: Next = { again: true, createAtMs: 0, startAtMs: 0 };

const { NONE, ON_FAILURE, ANY } = RestartPolicyRestartCondition;

/**
 * Decides from a slot's newest task whether and when the slot is restarted.
 *
 * @param rows the slot's tasks, newest first, without those being removed
 * @param probesFail whether the last task in each of the service's first slots
 * (`RESTART.probeSlots`) failed to prepare
 */
export function restartOf(
  rows: readonly TaskRow[],
  {
    isGlobal,
    isJob,
    isHalted,
  }: Pick<Rules, 'isGlobal' | 'isJob'> & Partial<Pick<Rules, 'isHalted'>>,
  probesFail = false,
): Next {
  const [newest] = rows;
  if (newest === undefined) return AT_ONCE;
  if (isHalted === true) return NEVER;
  if (isJob && isRun(newest.shared().serviceAnnotations)) return NEVER;
  const policy = newest.shared().spec.restart;
  const condition = policy === undefined ? ANY : policy.condition;
  if (wasInterrupted(newest)) return condition === NONE ? NEVER : AT_ONCE;
  // With the restart condition `none`, a task that may have run is not repeated. Exceptions: a
  // global service runs again on a node that returns, and a job's task that cannot have started is
  // replaced.
  const mayRunAgain = isJob ? !mayHaveStarted(newest) : isGlobal;
  if (!endedByItself(newest)) return condition === NONE && !mayRunAgain ? NOT_TWICE : AT_ONCE;
  if (condition === NONE || newest.label(FINAL_FAILURE_LABEL) !== undefined) return NEVER;
  if (newest.state === TaskState.COMPLETE && (isJob || condition === ON_FAILURE)) return NEVER;
  const maxAttempts = policy?.maxAttempts ?? 0;
  const windowMs = durationMs(policy?.window);
  // The times are computed even if `again` is false: a replacement may already exist when a
  // returning node reports one more failed attempt.
  const again = maxAttempts === 0 || attempts(rows, windowMs) <= maxAttempts;
  const endMs = lastReportMs(newest);
  const delayMs = restartDelayMs(newest);
  if (newest.state === TaskState.REJECTED) {
    const ownMs = pauseMs(rows, delayMs);
    // Back off behind the service's first slots only without `max_attempts`. With it, those slots
    // would stop retrying, and the others would wait for them in vain.
    const follows = probesFail && newest.slot > RESTART.probeSlots && maxAttempts === 0;
    const awaitsProbeSlot = follows && ownMs < RESTART.retryMaxMs;
    const atMs = endMs + (awaitsProbeSlot ? RESTART.retryMaxMs : ownMs);
    return { again, createAtMs: atMs, startAtMs: atMs, awaitsProbeSlot };
  }
  // The ended task had prepared successfully, so only its replacement's start is delayed. The
  // replacement may prepare meanwhile.
  return { again, createAtMs: endMs, startAtMs: endMs + delayMs };
}

const lastedMsOf = (row: TaskRow): number =>
  neverRan(row) ? 0 : lastReportMs(row) - row.createdAtMs;

/** Whether a task that has ended ran for too long to be part of a crash loop. */
export const wasSteady = (row: TaskRow): boolean => lastedMsOf(row) >= RESTART.composeSteadyMs;

/** The time from a task's end until its replacement may start (SVC2, SVC102). */
export function restartDelayMs(row: TaskRow): number {
  const { spec, serviceAnnotations } = row.shared();
  const skipsDefault = wasSteady(row) && hasComposeDefaults(serviceAnnotations);
  return Math.max(
    durationMs(spec.restart?.delay, skipsDefault ? 0 : RESTART.delayMs),
    lastedMsOf(row) >= RESTART.steadyMs ? 0 : RESTART.delayMinMs,
  );
}

/** The newest consecutive tasks with the same spec version. */
function sameVersion([newest, ...older]: readonly TaskRow[]): TaskRow[] {
  if (newest === undefined) return [];
  const other = older.findIndex((row) => row.specVersion !== newest.specVersion);
  return [newest, ...(other === -1 ? older : older.slice(0, other))];
}

/**
 * Counts the tasks of the newest version that ended on their own. With a restart window, only those
 * count that ended at most `windowMs` before the last of them.
 */
function attempts(rows: readonly TaskRow[], windowMs: number): number {
  const ended = sameVersion(rows).filter(endedByItself);
  const [newest] = ended;
  if (newest === undefined || windowMs <= 0) return ended.length;
  const fromMs = lastReportMs(newest) - windowMs;
  return ended.filter((row) => lastReportMs(row) >= fromMs).length;
}

/**
 * The backoff before replacing a task that failed to prepare. Without it, the replacement would
 * prepare immediately and fail just as fast.
 */
function pauseMs(rows: readonly TaskRow[], delayMs: number): number {
  const [newest, before] = sameVersion(rows);
  // Derive the backoff from the previous one, so the history need not keep every attempt.
  const isAgain = newest !== undefined && before !== undefined && couldNotPrepare(before);
  const lastMs = isAgain ? newest.createdAtMs - lastReportMs(before) : 0;
  const growingMs =
    lastMs < delayMs ? delayMs : 2 * delayMs * 2 ** Math.floor(Math.log2(lastMs / delayMs));
  return Math.max(delayMs, Math.min(growingMs, RESTART.retryMaxMs));
}
