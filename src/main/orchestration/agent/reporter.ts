/**
 * Reports task statuses to the manager: only each task's newest, in batches, with one call in
 * flight at a time (AGT7). Some statuses wait briefly for others (AGT42).
 */
import type { TaskStatus } from '../../../shared/wire/gen/types.ts';
import type { StatusUpdate } from './tasks.ts';
import { GATHERING, ReportGathering } from './core/report-gathering.ts';
import { type Cancel, REAL_TURNS, type Turns } from '../../base/kit/turns.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';

/** Statuses in one call: far below the manager's limit of 4 MiB. */
const STATUSES_PER_CALL = 2000;

/** @throws if the call fails; after NotFound the updates are dropped. */
export type Send = (updates: readonly StatusUpdate[]) => Promise<void>;

export class Reporter {
  readonly #newest = new Map<string, TaskStatus>();
  readonly #gathering = new ReportGathering();
  readonly #onFailure: (error: unknown) => void;
  readonly #turns: Turns;
  #send: Send | undefined;
  #sending = false;
  /** Whether the queued statuses are to be sent as soon as a call can be made. */
  #isDue = false;
  #cancelWait: Cancel | undefined;

  /** `onFailure` is called when a session can no longer report; unsent statuses are kept. */
  constructor(onFailure: (error: unknown) => void, turns: Turns = REAL_TURNS) {
    this.#onFailure = onFailure;
    this.#turns = turns;
  }

  /** Queues a status, unless the task's queued status has a later state. */
  report(taskId: string, status: TaskStatus): void {
    const queued = this.#newest.get(taskId);
    if (queued !== undefined && queued.state > status.state) return;
    this.#newest.set(taskId, status);
    if (this.#gathering.record(taskId, status, this.#turns.nowMs()) === 'now') this.#flush();
    else if (!this.#isDue)
      this.#cancelWait ??= this.#turns.after(GATHERING.waitMs, () => this.#flush());
  }

  /** Drops what is queued for a task that is gone. */
  forget(taskId: string): void {
    this.#newest.delete(taskId);
    this.#gathering.forget(taskId);
  }

  /** Sends over a new session from now on. */
  open(send: Send): void {
    this.#send = send;
    this.#flush();
  }

  close(): void {
    this.#send = undefined;
  }

  #flush(): void {
    this.#cancelWait?.();
    this.#cancelWait = undefined;
    this.#isDue = true;
    void this.#pump();
  }

  async #pump(): Promise<void> {
    if (this.#sending) return;
    this.#sending = true;
    try {
      // Wait for the other statuses of this event-loop iteration, to send them in one call.
      await new Promise<void>((resolve) => void this.#turns.soon(resolve));
      while (this.#send !== undefined && this.#isDue) await this.#sendSome(this.#send);
    } finally {
      this.#sending = false;
    }
  }

  async #sendSome(send: Send): Promise<void> {
    const updates: StatusUpdate[] = [];
    for (const [taskId, status] of this.#newest) {
      updates.push({ taskId, status });
      if (updates.length === STATUSES_PER_CALL) break;
    }
    this.#isDue = updates.length < this.#newest.size;
    if (updates.length === 0) return;
    try {
      await send(updates);
    } catch (error) {
      if (!hasCode(error, Code.NOT_FOUND) && this.#send === send) {
        this.#send = undefined;
        this.#onFailure(error);
      }
      if (!hasCode(error, Code.NOT_FOUND)) return;
    }
    for (const { taskId, status } of updates) {
      if (this.#newest.get(taskId) === status) this.#newest.delete(taskId);
    }
  }
}
