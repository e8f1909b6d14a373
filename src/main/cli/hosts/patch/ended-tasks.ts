/** Notes the jobs that a run interrupts, and the tasks that it stops and that nothing replaces (PAT15). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../../shared/wire/gen/types.ts';

function lineOf({ spec, jobIteration, serviceAnnotations }: Task): string | undefined {
  const { name } = serviceAnnotations;
  if (isRun(serviceAnnotations)) return `The patch ended the one-off task ${name}.`;
  const what = jobIteration === undefined ? `a task of service ${name}` : `a run of job ${name}`;
  if (spec.restart?.condition === RestartPolicyRestartCondition.NONE)
    return `The patch ended ${what}, which is not replaced. To run it again: ${skeinCommand('service', 'restart', name)}`;
  return jobIteration && `The patch interrupted ${what}.`;
}

const hasEnded = ({ status }: Task): boolean => status.state > TaskState.RUNNING;

const wasStopped = (task: Task): boolean =>
  hasEnded(task)
    ? task.status.state === TaskState.SHUTDOWN
    : task.desiredState > TaskState.COMPLETE;

/** The plan cannot name them all, because a scheduled job may start at any time. */
export class EndedTasks {
  readonly #lines = new Set<string>();

  get lines(): readonly string[] {
    return [...this.#lines];
  }

  /** Both lists have the tasks of the server that is taken out. */
  observe(before: readonly Task[], now: readonly Task[]): void {
    const earlier = new Set(before.filter(wasStopped).map(({ id }) => id));
    this.#add(now.filter((task) => wasStopped(task) && !earlier.has(task.id)));
  }

  /** @param tasks those that the server had when it began to reboot */
  observeReboot(tasks: readonly Task[]): void {
    this.#add(tasks.filter((task) => !hasEnded(task)));
  }

  #add(tasks: readonly Task[]): void {
    for (const line of tasks.map(lineOf)) if (line !== undefined) this.#lines.add(line);
  }
}
