/** A node's tasks in memory, for simulated nodes. */
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskStatus } from '../../../../shared/wire/gen/types.ts';
import type { StatusUpdate } from '../tasks.ts';
import { type TaskStorage, withStatus } from '../task-database.ts';

export class MemoryTasks implements TaskStorage {
  readonly #tasks = new Map<string, Uint8Array>();
  readonly #statuses = new Map<string, TaskStatus>();

  has(id: string): boolean {
    return this.#tasks.has(id);
  }

  ids(): string[] {
    return [...this.#tasks.keys()];
  }

  get(id: string): Uint8Array | undefined {
    const task = this.#tasks.get(id);
    const status = this.#statuses.get(id);
    if (task === undefined || status === undefined) return task;
    return withStatus(task, TaskStatus.encode(status));
  }

  status(id: string): TaskStatus | undefined {
    return this.#statuses.get(id);
  }

  *all(): Iterable<{ readonly id: string; readonly bytes: Uint8Array }> {
    for (const id of this.ids()) yield { id, bytes: this.get(id) ?? new Uint8Array() };
  }

  async assign(tasks: readonly Task[]): Promise<void> {
    for (const task of tasks) {
      this.#tasks.set(task.id, Task.encode(task));
      if (!this.#statuses.has(task.id)) this.#statuses.set(task.id, task.status);
    }
  }

  async setStatuses(updates: readonly StatusUpdate[]): Promise<void> {
    for (const { taskId, status } of updates) {
      if (this.has(taskId)) this.#statuses.set(taskId, status);
    }
  }

  async remove(ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      this.#tasks.delete(id);
      this.#statuses.delete(id);
    }
  }
}
