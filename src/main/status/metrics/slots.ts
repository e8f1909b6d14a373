/** Series are labelled by slot, which outlives its tasks. */
import type { TaskRow } from '../../cluster/store/view.ts';

/** Empty for a global service, whose slot is its node. A replicated job counts its slots from 0. */
export function slotLabel(task: TaskRow): string {
  return task.slot === 0 && task.jobIteration < 0 ? '' : String(task.slot);
}

/** During a start-first update a slot has two running tasks, which would have the same labels. */
export function newestPerSlot(tasks: readonly TaskRow[]): TaskRow[] {
  const newest = new Map<string, TaskRow>();
  for (const task of tasks) {
    const key = `${task.serviceId}/${task.slot || task.nodeId}`;
    if (task.createdAtMs >= (newest.get(key)?.createdAtMs ?? 0)) newest.set(key, task);
  }
  return [...newest.values()];
}
