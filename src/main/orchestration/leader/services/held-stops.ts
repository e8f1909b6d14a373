/**
 * Delays stopping a task until the tasks that depend on it have stopped, and then enqueues its slot
 * (SVC130).
 */
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { Enqueue } from '../../../cluster/store/controller.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { taskToStopBefore } from '../volumes/planned-stops.ts';
import { waitKey } from './keys.ts';

type Slot = {
  readonly service: Service;
  readonly key: string;
  readonly nowMs: number;
  readonly enqueue: Enqueue;
};

export class HeldStops {
  /**
   * Maps the ID of a task that must stop first to the work queue keys of the slots that wait for
   * it.
   */
  readonly #waiting = new Map<string, Set<string>>();

  onChange({ kind, object }: Change, enqueue: Enqueue): void {
    if (this.#waiting.size === 0) return;
    if (kind === 'node' || kind === 'resource' || kind === 'service') {
      for (const id of this.#waiting.keys()) this.#wake(id, enqueue);
    } else if (kind === 'task' && this.#waiting.has(object.id)) {
      this.#wake(object.id, enqueue);
      // Recheck the service's dependencies before its slot is reconciled, so that the replacement
      // does not start while a dependency is about to stop.
      enqueue(waitKey(object.serviceId));
    }
  }

  #wake(taskId: string, enqueue: Enqueue): void {
    for (const key of this.#waiting.get(taskId) ?? []) enqueue(key);
    this.#waiting.delete(taskId);
  }

  holds(view: View, row: TaskRow, { service, key, nowMs, enqueue }: Slot): boolean {
    const earlier = taskToStopBefore(view, service, row, nowMs);
    if (earlier === undefined) return false;
    this.#waiting.getOrInsert(earlier.id, new Set()).add(key);
    if (earlier.untilMs !== Infinity) enqueue(key, earlier.untilMs);
    return true;
  }
}
