/**
 * Task storage that tolerates a temporarily full disk. A failed write is logged once and retried.
 * Only assignments wait for the retry; removals and status reports continue.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Task } from '../../shared/wire/gen/objects.ts';
import type { TaskStatus } from '../../shared/wire/gen/types.ts';
import type { Log } from '../log.ts';
import type { StatusUpdate } from './tasks.ts';
import type { TaskStorage } from './task-database.ts';

const RETRY_MS = 5000;

export class RetryingStorage implements TaskStorage {
  readonly #storage: TaskStorage;
  readonly #log: Log;
  readonly #retryMs: number;
  /** Each task's newest status that is not on disk yet. */
  readonly #statuses = new Map<string, TaskStatus>();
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
    return this.#storage.get(id);
  }

  status(id: string): TaskStatus | undefined {
    return this.#statuses.get(id) ?? this.#storage.status(id);
  }

  all(): ReturnType<TaskStorage['all']> {
    return this.#storage.all();
  }

  /** Resolves when the tasks are on disk, however long that takes. */
  async assign(tasks: readonly Task[]): Promise<void> {
    while (!(await this.#isDone(() => this.#storage.assign(tasks)))) await this.#pause();
  }

  /** Resolves after one attempt; a failed write is retried in the background. */
  async setStatuses(updates: readonly StatusUpdate[]): Promise<void> {
    for (const { taskId, status } of updates) this.#statuses.set(taskId, status);
    await this.#settle();
  }

  async remove(ids: readonly string[]): Promise<void> {
    for (const id of ids) this.#removed.add(id);
    await this.#settle();
  }

  async #settle(): Promise<void> {
    const statuses = [...this.#statuses].map(([taskId, status]) => ({ taskId, status }));
    const removed = [...this.#removed];
    const isDone = await this.#isDone(async () => {
      await this.#storage.setStatuses(statuses);
      await this.#storage.remove(removed);
    });
    if (!isDone) {
      void this.#retry();
      return;
    }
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
      await write();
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
