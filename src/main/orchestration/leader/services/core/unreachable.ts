/**
 * Handles a running task whose node has timed out or lost its Docker Engine. Its container may be
 * healthy, and a shutdown cannot be taken back, so the task is told to stop only once its
 * replacement has a node. Until then the replacement's desired state is READY, and it is removed if
 * the node returns first.
 */
import { isUnresponsive } from '../../../../../shared/model/nodes/node-status.ts';
import { isDrained } from '../../../../../shared/model/states.ts';
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';
import type { Rules } from './rules.ts';

/** Whether a running task on an unresponsive node is kept until its replacement has a node. */
export function isKeptUntilReplaced(row: TaskRow, node: Node | undefined, rules: Rules): boolean {
  if (rules.isGlobal || rules.isJob || row.state !== TaskState.RUNNING) return false;
  return isUnresponsive(node) && !isDrained(node) && rules.isFresh(row, node);
}

/**
 * Whether `row` is a waiting replacement that is not needed, because the task that it was to
 * replace (`running`) has the same spec and still runs.
 */
export const isNeedlessReplacement = (row: TaskRow, running: TaskRow): boolean =>
  row.desiredState === TaskState.READY &&
  running.state === TaskState.RUNNING &&
  row.specVersion === running.specVersion &&
  row.createdAtMs >= running.createdAtMs;
