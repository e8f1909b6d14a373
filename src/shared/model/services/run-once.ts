/** Which tasks a node must never run a second time. */
import type { Task } from '../../wire/gen/objects.ts';
import { RestartPolicyRestartCondition } from '../../wire/gen/types.ts';

/** Undefined for a task that may run again. */
export function whyRunsOnce({ jobIteration, spec }: Task): string | undefined {
  if (jobIteration !== undefined) return 'it is a job';
  const isNone = spec.restart?.condition === RestartPolicyRestartCondition.NONE;
  return isNone ? 'its restart condition is none' : undefined;
}
