/** Predicates and accessors for stored tasks. */
import { isGivenUp } from '../../../../../shared/model/nodes/node-status.ts';
import { hasEnded, isDrained } from '../../../../../shared/model/states.ts';
import { UNFIT_MESSAGE } from '../../../../../shared/model/tasks/unfit.ts';
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';
import { wasInterrupted } from '../../../../../shared/model/tasks/task-cause.ts';

/** Whether a task ended on its own, rather than by shutdown, node loss, a reboot or eviction. */
export function endedByItself(row: TaskRow): boolean {
  const { state, message } = row;
  if (state === TaskState.REJECTED) return message !== UNFIT_MESSAGE;
  return state === TaskState.COMPLETE || (state === TaskState.FAILED && !wasInterrupted(row));
}

/** Whether a task completed, and its policy does not restart successful tasks. */
export function hasFinished(row: TaskRow): boolean {
  if (row.state !== TaskState.COMPLETE) return false;
  const { ANY } = RestartPolicyRestartCondition;
  return (row.shared().spec.restart?.condition ?? ANY) !== ANY;
}

/**
 * Whether a task was ever assigned. Its node ID does not show that, because a global task has one
 * from the start.
 */
export const wasPlaced = (row: TaskRow): boolean =>
  hasEnded(row) ? row.appliedAtMs !== 0 : row.state >= TaskState.ASSIGNED;

/**
 * Whether a task may have started, because its node was told to start it. A disconnected node may
 * have done so without reporting it.
 */
export const mayHaveStarted = (row: TaskRow): boolean =>
  row.state >= TaskState.ASSIGNED && row.desiredState > TaskState.READY;

/** Whether placement found no suitable node for a task. */
export const findsNoNode = (row: TaskRow | undefined): boolean =>
  row?.state === TaskState.PENDING && row.err !== '';

/**
 * Whether a task ended before it was running and healthy. The message shows that, because all
 * executors leave a failed task with the message of its last step.
 */
export const neverRan = ({ state, message }: TaskRow): boolean =>
  state === TaskState.REJECTED || (state === TaskState.FAILED && message === 'starting');

/** Whether a task failed to prepare, for example because its image is missing. */
export const couldNotPrepare = (row: TaskRow): boolean =>
  row.state === TaskState.REJECTED && endedByItself(row);

/**
 * The time of a task's last status: by the leader's clock if a leader recorded it, otherwise the
 * status's own timestamp.
 */
export const lastReportMs = (row: TaskRow): number =>
  row.appliedAtMs === 0 ? row.statusAtMs : row.appliedAtMs;

/**
 * Whether a node's tasks must run elsewhere. That is so if the node is removed, is drained, or is
 * down and the leader has stopped waiting for it. An UNKNOWN node is not lost.
 */
export const isLost = (node: Node | undefined): boolean =>
  node === undefined || isGivenUp(node) || isDrained(node);

const byAge = (a: TaskRow, b: TaskRow): number =>
  b.createdAtMs - a.createdAtMs || a.desiredState - b.desiredState || b.version - a.version;

/** Sorts newest first. Within one millisecond, the task that is still wanted comes first. */
export function newestFirst(rows: readonly TaskRow[]): TaskRow[] {
  if (rows.length > 2) return rows.toSorted(byAge);
  // Most slots have one task or two, which need no general sort.
  const [a, b] = rows;
  return a !== undefined && b !== undefined && byAge(b, a) < 0 ? [b, a] : [...rows];
}
