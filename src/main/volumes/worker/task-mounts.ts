/** What this node has found in its tasks' containers, and the reports of it to each leader (BIND2, ANON4). */
import { MOUNT_REPORT_LIMITS, type MountFacts } from '../../../shared/model/node-data.ts';
import type { TaskMounts } from '../../../shared/wire/gen/mounts.ts';
import { WakeFlag } from '../../kit/wake-flag.ts';

export class TaskMountReports {
  /** By task ID, oldest first. */
  readonly #tasks = new Map<string, TaskMounts>();
  #onNews: ((taskId: string) => void) | undefined;

  add(taskId: string, facts: MountFacts): void {
    this.#tasks.set(taskId, { taskId, ...facts });
    this.#onNews?.(taskId);
  }

  forget(taskId: string): void {
    this.#tasks.delete(taskId);
  }

  /** Sends all that is known, and then what is added. It ends only by rejecting. */
  async report(
    send: (tasks: readonly TaskMounts[]) => Promise<unknown>,
    signal: AbortSignal,
  ): Promise<never> {
    const unsent = [...this.#tasks.keys()];
    const changed = new WakeFlag();
    const onNews = (taskId: string): void => {
      unsent.push(taskId);
      changed.set();
    };
    this.#onNews = onNews;
    try {
      for (;;) {
        if (unsent.length === 0) await changed.next(signal);
        const ids = unsent.splice(0, MOUNT_REPORT_LIMITS.tasks);
        const tasks = ids.flatMap((id) => this.#tasks.get(id) ?? []);
        if (tasks.length > 0) await send(tasks);
      }
    } finally {
      if (this.#onNews === onNews) this.#onNews = undefined;
    }
  }
}
