/**
 * Reports task statuses as Docker Engine does: one status per call, one call at a time, and round
 * robin over the tasks.
 */
import type { Send } from '../../src/main/orchestration/agent/reporter.ts';
import type { TaskStatus } from '../../src/shared/wire/gen/types.ts';

export class SingleReporter {
  readonly #queues = new Map<string, readonly [TaskStatus, ...TaskStatus[]]>();
  readonly #keeps: 'newest' | 'all';
  #send: Send | undefined;
  #sending: Send | undefined;

  /** @param keeps which of a task's unsent statuses are sent. Docker Engine keeps the newest. */
  constructor(keeps: 'newest' | 'all') {
    this.#keeps = keeps;
  }

  report(taskId: string, status: TaskStatus): void {
    const earlier = this.#keeps === 'all' ? this.#queues.get(taskId) : undefined;
    this.#queues.set(taskId, earlier === undefined ? [status] : [...earlier, status]);
    if (this.#send !== undefined && this.#sending !== this.#send) void this.#pump(this.#send);
  }

  forget(taskId: string): void {
    this.#queues.delete(taskId);
  }

  /**
   * Starts reporting on a new session. Unsent statuses are dropped, because the caller resends
   * every task's status.
   */
  open(send: Send): void {
    this.#queues.clear();
    this.#send = send;
  }

  close(): void {
    this.#send = undefined;
  }

  async #pump(send: Send): Promise<void> {
    this.#sending = send;
    try {
      // The loop also visits the entries that are added meanwhile.
      for (const [taskId, [status, next, ...later]] of this.#queues) {
        if (this.#send !== send) break;
        this.#queues.delete(taskId);
        if (next !== undefined) this.#queues.set(taskId, [next, ...later]);
        await send([{ taskId, status }]);
      }
    } catch {
      // The failed call has ended the session, which reports why.
    }
    if (this.#sending === send) this.#sending = undefined;
  }
}
