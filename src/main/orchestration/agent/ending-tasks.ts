/** Which tasks must have stopped before another task may write to their volumes (VAPI16). */
import { GATED_LABEL } from '../../../shared/model/data/volume-guard.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';

/**
 * Of `ids`, the tasks that are to stop, have ended, or are not among the node's stored tasks.
 * @param nextId the task that is about to start. If the leader has gated it, it may run beside those that are still stopping
 */
export function endingAmong(
  stored: Iterable<{ readonly id: string; readonly bytes: Uint8Array }>,
  ids: readonly string[],
  nextId = '',
): readonly string[] {
  const tasks = new Map<string, Task>();
  for (const { id, bytes } of stored) {
    if (id === nextId || ids.includes(id)) tasks.set(id, Task.decode(bytes));
  }
  const isGated = tasks.get(nextId)?.annotations.labels[GATED_LABEL] !== undefined;
  return ids.filter((id) => {
    const task = tasks.get(id);
    if (task === undefined || task.status.state > TaskState.RUNNING) return true;
    return !isGated && task.desiredState >= TaskState.SHUTDOWN;
  });
}
