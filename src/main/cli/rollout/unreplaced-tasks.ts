/** Warnings about the tasks that a drain stops and that nothing replaces (SVC111). */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { isRun } from '../../../shared/model/services/runs.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../shared/wire/gen/types.ts';

function noteOf(
  { spec, status, desiredState, slot, serviceAnnotations }: Task,
  cause: string,
): string[] {
  if (spec.restart?.condition !== RestartPolicyRestartCondition.NONE) return [];
  if (status.state < TaskState.ASSIGNED || status.state > TaskState.RUNNING) return [];
  const { name } = serviceAnnotations;
  const isJob = desiredState === TaskState.COMPLETE;
  const isReplica = desiredState === TaskState.RUNNING && slot > 0;
  if (!isJob && !isReplica) return [];
  if (isRun(serviceAnnotations)) return [`${cause} interrupts the one-off task ${name}`];
  return [
    `${cause} stops a task of ${isJob ? 'job' : 'service'} ${name}, which is not replaced because its ` +
      `restart condition is none. To run all of its tasks again: ${skeinCommand('service', 'restart', name)}`,
  ];
}

/** @param tasks those of the node, before the drain */
export const unreplacedNotes = (tasks: readonly Task[], cause = 'the drain'): string[] => [
  ...new Set(tasks.flatMap((task) => noteOf(task, cause))),
];
