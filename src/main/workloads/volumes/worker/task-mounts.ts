/** What this node has found in its tasks' containers, and the reports of it to each leader (BIND2, ANON4). */
import { MOUNT_REPORT_LIMITS, type MountFacts } from '../../../../shared/model/data/node-data.ts';
import { TaskMounts } from '../../../../shared/wire/gen/mounts.ts';

export class TaskMountReports {
  /** By task ID, oldest first. */
  readonly #tasks = new Map<string, TaskMounts>();
  #unsent = new Set<string>();
  #onChange: (() => void) | undefined;

  add(taskId: string, facts: MountFacts): void {
    this.#tasks.set(taskId, TaskMounts.create({ taskId, ...facts }));
    this.#unsent.add(taskId);
    this.#onChange?.();
  }

  forget(taskId: string): void {
    this.#tasks.delete(taskId);
    this.#unsent.delete(taskId);
  }

  /** Counts every task as unsent. `onChange` is called while there is more to send. */
  restart(onChange: () => void): void {
    this.#unsent = new Set(this.#tasks.keys());
    this.#onChange = onChange;
  }

  /** The next report, which then counts as sent. */
  takeUnsent(): { tasks: TaskMounts[] } | undefined {
    const ids = this.#unsent.values().take(MOUNT_REPORT_LIMITS.tasks).toArray();
    for (const id of ids) this.#unsent.delete(id);
    if (this.#unsent.size > 0) this.#onChange?.();
    return ids.length === 0 ? undefined : { tasks: ids.flatMap((id) => this.#tasks.get(id) ?? []) };
  }
}
