/** The tasks of one service that fail while a rollout is followed, of whichever version. */
import type { Task } from '../../wire/gen/objects.ts';
import { TaskState } from '../../wire/gen/types.ts';
import { type Diagnosis, skeinCommand, taskObject } from '../diagnosis/diagnosis.ts';
import { slotName } from '../task-order.ts';
import { followedItsGroup } from '../../model/tasks/task-cause.ts';

const NAMED_MAX = 10;

export class FailedTasks {
  /** By ID. A task may have left the history since. */
  readonly #tasks = new Map<string, Task>();
  #earlier: ReadonlySet<string> | undefined;

  observe(tasks: readonly Task[]): void {
    const failed = tasks
      .filter(
        ({ status }) => status.state === TaskState.FAILED || status.state === TaskState.REJECTED,
      )
      .filter(({ status }) => !followedItsGroup(status));
    this.#earlier ??= new Set(failed.map(({ id }) => id));
    for (const task of failed) if (!this.#earlier.has(task.id)) this.#tasks.set(task.id, task);
  }

  /** The last one that has run, and so may have output. */
  get last(): Task | undefined {
    return [...this.#tasks.values()].findLast(({ status }) => status.state === TaskState.FAILED);
  }

  /** For a service that has converged all the same. */
  get warning(): Diagnosis | undefined {
    const tasks = [...this.#tasks.values()];
    const [first] = tasks;
    if (first === undefined) return undefined;
    const causes = [...new Set(tasks.map((task) => `${slotName(task)}: ${task.status.err}`))];
    const count = tasks.length === 1 ? '1 task' : `${tasks.length} tasks`;
    return {
      code: 'task-failed',
      object: taskObject(first),
      message: `${count} failed during the rollout: ${causes.slice(0, NAMED_MAX).join('; ')}${causes.length > NAMED_MAX ? '; ...' : ''}`,
      command: skeinCommand('service', 'ps', '--no-trunc', first.serviceAnnotations.name),
    };
  }
}
