/** Decides which task statuses may wait for others, so that they share a call and a commit (AGT42). Pure. */
import { TaskState, type TaskStatus } from '../../../../shared/wire/gen/types.ts';

export const GATHERING = {
  /** The longest that a status waits. */
  waitMs: 250,
  /** While this many tasks are in transit, the successes of other tasks wait too. */
  burstTasks: 4,
  /** A task counts towards a burst for this long, so that tasks that hang do not delay every later start. */
  burstMs: 5000,
} as const;

type Status = Pick<TaskStatus, 'state' | 'err' | 'runtimeStatus'>;

/** Whether the task is being prepared or started, and has no process yet. Its next status follows by itself. */
const isInTransit = ({ state, runtimeStatus }: Status): boolean =>
  (state === TaskState.PREPARING || state === TaskState.STARTING) &&
  (runtimeStatus?.value.pid ?? 0) === 0;

export class ReportGathering {
  /** The tasks in transit, with the time of their last status, oldest first. */
  readonly #inTransit = new Map<string, number>();

  /** Records a task's new status, and returns when to send it. A call takes all waiting statuses along. */
  record(taskId: string, status: Status, nowMs: number): 'now' | 'later' {
    this.#inTransit.delete(taskId);
    if (status.err !== '' || status.state > TaskState.RUNNING) return 'now';
    if (isInTransit(status)) {
      this.#inTransit.set(taskId, nowMs);
      return 'later';
    }
    for (const [id, sinceMs] of this.#inTransit) {
      if (nowMs - sinceMs < GATHERING.burstMs) break;
      this.#inTransit.delete(id);
    }
    return this.#inTransit.size >= GATHERING.burstTasks ? 'later' : 'now';
  }

  /** The task is gone. */
  forget(taskId: string): void {
    this.#inTransit.delete(taskId);
  }
}
