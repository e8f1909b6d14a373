/**
 * A running task whose node has timed out or lost its Docker Engine. Its container may be healthy, and a desired state
 * cannot be taken back, so the task is told to stop only once its replacement has a node. Until then the replacement
 * is desired READY, and it is withdrawn if the node returns first.
 */
import { isUnresponsive } from '../../../../../shared/model/nodes/node-status.ts';
import { isDrained } from '../../../../../shared/model/states.ts';
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';
import type { Rules } from './rules.ts';

/** Whether a task is kept until its replacement has a node. */
export function isKeptUntilReplaced(row: TaskRow, node: Node | undefined, rules: Rules): boolean {
  if (rules.isGlobal || rules.isJob || row.state !== TaskState.RUNNING) return false;
  return isUnresponsive(node) && !isDrained(node) && rules.isFresh(row, node);
}

/** Whether a task was created to replace `running`, a task of the same spec whose node is back. */
export const isNeedlessReplacement = (row: TaskRow, running: TaskRow): boolean =>
  row.desiredState === TaskState.READY &&
  running.state === TaskState.RUNNING &&
  row.specVersion === running.specVersion &&
  row.createdAtMs >= running.createdAtMs;
