/**
 * Task storage that tolerates a full or stalled disk. A failed write is logged once and retried.
 * Only new tasks wait for the retry; changes to known tasks, removals and status reports continue.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { within } from '../../../shared/kit/async-streams.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import type { TaskStatus } from '../../../shared/wire/gen/types.ts';
import type { Log } from '../../log.ts';
import type { StatusUpdate } from './tasks.ts';
import type { TaskStorage } from './task-database.ts';

const RETRY_MS = 5000;
/** A slower write counts as failed, so that a task on a stalled disk can still be told to stop. */
const STALL_MS = 10_000;

export class RetryingStorage implements TaskStorage {
  /** While this holds, no new task can run, and the manager sends them again afterwards. */
  hasDiskFailed: () => boolean = () => false;
  readonly #storage: TaskStorage;
  readonly #log: Log;
  readonly #retryMs: number;
  /** Each task's newest status that is not on disk yet. */
  readonly #statuses = new Map<string, TaskStatus>();
  /** Known tasks whose newest version is not on disk yet. The manager sends them again after a restart. */
  readonly #tasks = new Map<string, Task>();
  readonly #removed = new Set<string>();
  #isFailing = false;
  #retrying = false;

  constructor(storage: TaskStorage, log: Log, retryMs: number = RETRY_MS) {
    this.#storage = storage;
    this.#log = log;
    this.#retryMs = retryMs;
  }

  has(id: string): boolean {
    return this.#storage.has(id);
  }

  ids(): string[] {
    return this.#storage.ids();
  }

  get(id: string): Uint8Array | undefined {
    const [task, status] = [this.#tasks.get(id), this.#statuses.get(id)];
    if (task !== undefined) return Task.encode({ ...task, status: this.status(id) ?? task.status });
    const stored = this.#storage.get(id);
    if (stored === undefined || status === undefined) return stored;
    return Task.encode({ ...Task.decode(stored), status });
  }

  status(id: string): TaskStatus | undefined {
    return this.#statuses.get(id) ?? this.#storage.status(id);
  }

  all(): ReturnType<TaskStorage['all']> {
    return this.ids().flatMap((id) => {
      const bytes = this.get(id);
      return bytes === undefined ? [] : { id, bytes };
    });
  }

  /** Resolves when the new tasks are on disk, however long that takes. On a failed disk they are left out. */
  async assign(tasks: readonly Task[]): Promise<void> {
    for (const { id } of tasks) this.#tasks.delete(id);
    while (!(await this.#isDone(() => this.#storage.assign(tasks)))) {
      const known = tasks.filter(({ id }) => this.has(id));
      if (known.length === tasks.length || this.hasDiskFailed()) {
        for (const task of known) this.#tasks.set(task.id, task);
        void this.#retry();
        return;
      }
      await this.#pause();
    }
  }

  /** Resolves after one attempt; a failed write is retried in the background. */
  async setStatuses(updates: readonly StatusUpdate[]): Promise<void> {
    for (const { taskId, status } of updates) this.#statuses.set(taskId, status);
    await this.#settle();
  }

  async remove(ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      this.#removed.add(id);
      this.#tasks.delete(id);
    }
    await this.#settle();
  }

  async #settle(): Promise<void> {
    const statuses = [...this.#statuses].map(([taskId, status]) => ({ taskId, status }));
    const removed = [...this.#removed];
    const tasks = [...this.#tasks.values()];
    const isDone = await this.#isDone(async () => {
      // Both are queued at once, so that neither can overwrite a later write.
      await Promise.all([
        tasks.length > 0 ? this.#storage.assign(tasks) : undefined,
        this.#storage.setStatuses(statuses),
      ]);
      await this.#storage.remove(removed);
    });
    if (!isDone) {
      void this.#retry();
      return;
    }
    for (const task of tasks) if (this.#tasks.get(task.id) === task) this.#tasks.delete(task.id);
    for (const id of removed) this.#removed.delete(id);
    for (const { taskId, status } of statuses) {
      if (this.#statuses.get(taskId) === status) this.#statuses.delete(taskId);
    }
  }

  async #retry(): Promise<void> {
    if (this.#retrying) return;
    this.#retrying = true;
    await this.#pause();
    this.#retrying = false;
    await this.#settle();
  }

  async #pause(): Promise<void> {
    await sleep(this.#retryMs, undefined, { ref: false });
  }

  async #isDone(write: () => Promise<void>): Promise<boolean> {
    try {
      await within(STALL_MS, write());
      if (this.#isFailing) this.#log.info({}, 'task database writes succeed again');
      this.#isFailing = false;
      return true;
    } catch (error) {
      if (!this.#isFailing)
        this.#log.error({ error }, 'cannot write to the task database; retrying');
      this.#isFailing = true;
      return false;
    }
  }
}
