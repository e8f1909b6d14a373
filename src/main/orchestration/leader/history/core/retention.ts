/** Decides which tasks to delete. */
import { isKept } from '../../../../../shared/model/states.ts';
import { UNFIT_MESSAGE } from '../../../../../shared/model/tasks/unfit.ts';
import { TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';

/** Tasks to keep per slot: enough to count all restart attempts, or else the cluster's limit. */
const retention = (clusterLimit: number, maxAttempts: number): number =>
  maxAttempts > 0 ? maxAttempts + 1 : clusterLimit;

/** Whether to delete a task regardless of the limit: it is ownerless, or removed and stopped. */
export function isRemovable(row: TaskRow, isNodeDead: boolean): boolean {
  if (row.serviceId === '' && row.state === TaskState.ORPHANED) return true;
  if (row.desiredState !== TaskState.REMOVE) return false;
  return row.state < TaskState.ASSIGNED || row.state >= TaskState.COMPLETE || isNodeDead;
}

/** Whether a task is no longer desired, and has ended or was never placed. */
export const isHistory = (row: TaskRow): boolean =>
  row.desiredState > TaskState.COMPLETE &&
  (row.state > TaskState.RUNNING || row.state < TaskState.ASSIGNED);

/** Whether the task ended on its own, and so counts as a restart attempt. */
const counts = ({ state, message }: TaskRow): boolean =>
  state === TaskState.COMPLETE ||
  state === TaskState.FAILED ||
  (state === TaskState.REJECTED && message !== UNFIT_MESSAGE);

/** Whether the task is not prepared yet, or failed to prepare and awaits a retry. */
export const isUnprepared = ({ state, desiredState }: TaskRow): boolean =>
  desiredState <= TaskState.COMPLETE && (state < TaskState.READY || state === TaskState.REJECTED);

/** The interval between two such attempts determines the next backoff. */
const isTriedAgain = ([newest, before]: readonly TaskRow[]): boolean =>
  newest !== undefined && isUnprepared(newest) && before?.state === TaskState.REJECTED;

/**
 * The slot's tasks beyond the limit, oldest first, but counted attempts last. Tasks that determine
 * the slot's state are always kept: the newest, the predecessor of a waiting task, and the attempt
 * before an unprepared one.
 *
 * @param clusterLimit tasks to keep; negative keeps all
 * @param kept other tasks that must be kept
 */
export function surplus(
  all: readonly TaskRow[],
  clusterLimit: number,
  maxAttempts: number,
  ...kept: readonly (TaskRow | undefined)[]
): string[] {
  const limit = retention(clusterLimit, maxAttempts);
  if (limit < 0 || all.length <= limit) return [];
  const rows = withoutWithdrawn(all);
  const newestFirst = rows.toSorted(
    (a, b) => b.createdAtMs - a.createdAtMs || b.version - a.version,
  );
  const waits = rows.some(({ desiredState }) => desiredState === TaskState.READY);
  // An older task that still runs alongside the newest does not count against the limit.
  const beside = newestFirst.slice(1).filter((row) => !isHistory(row)).length;
  const isCounted = (row: TaskRow): boolean => maxAttempts > 0 && counts(row);
  const [newest, before, ...older] = newestFirst;
  const followsStop =
    newest !== undefined && !isHistory(newest) && before !== undefined && !counts(before);
  // Without the task between them, the newest would seem to follow a crash.
  const between = followsStop && older.some(isCounted) ? before : undefined;
  const extra =
    between !== undefined && isHistory(between) && older.filter(isCounted).length >= maxAttempts;
  return newestFirst
    .slice(waits || isTriedAgain(newestFirst) ? 2 : 1)
    .filter((row) => isHistory(row) && kept.every((each) => each?.id !== row.id) && row !== between)
    .toSorted(
      (a, b) => Number(isCounted(a)) - Number(isCounted(b)) || a.createdAtMs - b.createdAtMs,
    )
    .slice(0, Math.max(0, rows.length - beside - limit - Number(extra)))
    .map((row) => row.id);
}

/**
 * Drops tasks withdrawn next to an older one, as after a failed move, so that they do not count as
 * the newest.
 */
function withoutWithdrawn(rows: readonly TaskRow[]): readonly TaskRow[] {
  const firstMs = rows.reduce(
    (ms, row) => (isKept(row) ? Math.min(ms, row.createdAtMs) : ms),
    Infinity,
  );
  return rows.filter((row) => isKept(row) || row.createdAtMs <= firstMs);
}
