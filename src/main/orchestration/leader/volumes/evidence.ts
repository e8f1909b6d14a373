/** What a stored task proves about the volumes that it mounts. */
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../cluster/store/view.ts';

export const hasContainerId = (row: TaskRow): boolean =>
  (row.status().runtimeStatus?.value.containerId ?? '') !== '';

/** Whether its container was started. A task that was shut down or given up may never have been. */
export function hasStarted(row: TaskRow): boolean {
  const { state } = row;
  if (state < TaskState.STARTING) return false;
  if (state <= TaskState.COMPLETE || state === TaskState.FAILED) return true;
  return hasContainerId(row);
}

/** Whether its container was created, which creates its volumes. */
export const hasPrepared = (row: TaskRow): boolean =>
  row.state === TaskState.READY || hasStarted(row);
