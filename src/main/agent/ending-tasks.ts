/** Which tasks must have stopped before another task may write to their volumes (VAPI16). */
import { Task } from '../../shared/wire/gen/objects.ts';
import { TaskState } from '../../shared/wire/gen/types.ts';

/** Of `ids`, the tasks that are to stop, have ended, or are not among the node's stored tasks. */
export function endingAmong(
  stored: Iterable<{ readonly id: string; readonly bytes: Uint8Array }>,
  ids: readonly string[],
): readonly string[] {
  const ending = new Set(ids);
  for (const { id, bytes } of stored) {
    if (!ending.has(id)) continue;
    const { desiredState, status } = Task.decode(bytes);
    if (desiredState < TaskState.SHUTDOWN && status.state <= TaskState.RUNNING) ending.delete(id);
  }
  return [...ending];
}
