/** Finds the nodes that could not start a slot's task (PL18). It reads the task history, so every leader agrees. */
import { hasEnded } from '../../../../shared/model/states.ts';
import { hasExitError, taskCause } from '../../../../shared/model/tasks/task-cause.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { endedByItself, neverRan, newestFirst } from '../services/core/tasks.ts';

/** A node gets another chance after this many further attempts. */
const ATTEMPTS_MAX = 5;

/** A task that exits or fails its health check while it is starting was started by its node. */
const couldNotStart = (row: TaskRow): boolean =>
  neverRan(row) &&
  endedByItself(row) &&
  !['unhealthy', 'health-timeout'].includes(taskCause(row) ?? '') &&
  !hasExitError(row);

/** The nodes of the consecutive failed starts before this task, the latest first. */
export function nodesThatFailed(view: View, taskId: string): readonly string[] {
  const task = view.tasks.get(taskId);
  if (task === undefined) return [];
  const ended = newestFirst(view.tasks.bySlot(task.serviceId, task.slot).filter(hasEnded));
  const nodes = new Set<string>();
  for (const row of ended.slice(0, ATTEMPTS_MAX)) {
    if (row.specVersion !== task.specVersion || !couldNotStart(row)) break;
    nodes.add(row.nodeId);
  }
  return [...nodes];
}

/** The services with a failed start in their history. Tasks of the others need no lookup. */
export class FailedStarts {
  readonly #taskIdsByService = new Map<string, Set<string>>();

  has(serviceId: string): boolean {
    return this.#taskIdsByService.size > 0 && this.#taskIdsByService.has(serviceId);
  }

  note(row: TaskRow): void {
    if (!hasEnded(row) || !couldNotStart(row) || row.serviceId === '') return;
    this.#taskIdsByService.getOrInsert(row.serviceId, new Set()).add(row.id);
  }

  forget(row: TaskRow): void {
    const ids = this.#taskIdsByService.get(row.serviceId);
    if (ids?.delete(row.id) === true && ids.size === 0)
      this.#taskIdsByService.delete(row.serviceId);
  }
}
