/** Which tasks are deleted. */
import { UNFIT_MESSAGE } from '../../../../shared/model/unfit.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../store/view.ts';

/** How many tasks of a slot are kept: so many that all attempts can be counted, else what the cluster says. */
export const retention = (clusterLimit: number, maxAttempts: number): number =>
  maxAttempts > 0 ? maxAttempts + 1 : clusterLimit;

/** Whether a task goes whatever the limit: it was to be removed and has ended, or nobody owns it. */
export function isRemovable(row: TaskRow, isNodeDead: boolean): boolean {
  if (row.serviceId === '' && row.state === TaskState.ORPHANED) return true;
  if (row.desiredState !== TaskState.REMOVE) return false;
  return row.state < TaskState.ASSIGNED || row.state >= TaskState.COMPLETE || isNodeDead;
}

/** Whether a task is history: it was given up, and has ended or was never placed. */
export const isHistory = (row: TaskRow): boolean =>
  row.desiredState > TaskState.COMPLETE &&
  (row.state > TaskState.RUNNING || row.state < TaskState.ASSIGNED);

/** Whether it ended by itself, and so is an attempt. */
const counts = ({ state, message }: TaskRow): boolean =>
  state === TaskState.COMPLETE ||
  state === TaskState.FAILED ||
  (state === TaskState.REJECTED && message !== UNFIT_MESSAGE);

/** Whether it is yet to be prepared, or could not be and waits for the next try. */
export const isUnprepared = ({ state, desiredState }: TaskRow): boolean =>
  desiredState <= TaskState.COMPLETE && (state < TaskState.READY || state === TaskState.REJECTED);

/** The time between such two tries tells how long the next pause is. */
const isTriedAgain = ([newest, before]: readonly TaskRow[]): boolean =>
  newest !== undefined && isUnprepared(newest) && before?.state === TaskState.REJECTED;

/**
 * The tasks of a slot that are too many, those that say least first. What decides of the slot stays, whatever
 * the limit: its newest task, the one that a waiting task follows, and the try before one that is not prepared yet.
 *
 * @param limit tasks kept; negative keeps all
 * @param kept one more that must stay
 */
export function surplus(all: readonly TaskRow[], limit: number, kept?: TaskRow): string[] {
  if (limit < 0 || all.length <= limit) return [];
  const rows = withoutWithdrawn(all);
  const newestFirst = rows.toSorted(
    (a, b) => b.createdAtMs - a.createdAtMs || b.version - a.version,
  );
  const waits = rows.some(({ desiredState }) => desiredState === TaskState.READY);
  // An old one that goes on beside the newest takes no attempt's place.
  const beside = newestFirst.slice(1).filter((row) => !isHistory(row)).length;
  return newestFirst
    .slice(waits || isTriedAgain(newestFirst) ? 2 : 1)
    .filter((row) => isHistory(row) && row.id !== kept?.id)
    .toSorted((a, b) => Number(counts(a)) - Number(counts(b)) || a.createdAtMs - b.createdAtMs)
    .slice(0, Math.max(0, rows.length - beside - limit))
    .map((row) => row.id);
}

/** A task that was withdrawn beside an older one, as after a failed move, must not take its place as the newest. */
function withoutWithdrawn(rows: readonly TaskRow[]): readonly TaskRow[] {
  const firstMs = rows.reduce(
    (ms, row) => (isKept(row) ? Math.min(ms, row.createdAtMs) : ms),
    Infinity,
  );
  return rows.filter((row) => isKept(row) || row.createdAtMs <= firstMs);
}

const isKept = ({ desiredState }: TaskRow): boolean => desiredState < TaskState.REMOVE;
