/** Keeps a leaving task running until its dependents have stopped, and then wakes its slot (SVC130). */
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
  /** Keys of slots, by the ID of the task that they wait for. */
  readonly #waiting = new Map<string, Set<string>>();

  onChange({ kind, object }: Change, enqueue: Enqueue): void {
    if (this.#waiting.size === 0) return;
    if (kind === 'node' || kind === 'resource' || kind === 'service') {
      for (const id of this.#waiting.keys()) this.#wake(id, enqueue);
    } else if (kind === 'task' && this.#waiting.has(object.id)) {
      this.#wake(object.id, enqueue);
      // Before the task's own slot, so that its replacement does not start on a dependency that is about to stop.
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
