/** For which task specs a job has completed (SVC72). The leader records it, and a rollback reads it. */
import { COMPLETED_FOR_LABEL } from '../../../model/services/job-runs.ts';
import type { ServiceSpec, TaskSpec } from '../../../wire/gen/specs.ts';
import { valueDigest } from '../../spec-digest.ts';

/** Restarting, stopping and moving a service leave it the same. */
export const dependentDigest = (task: TaskSpec): string =>
  valueDigest({ ...task, forceUpdate: 0, placement: undefined }).slice(0, 12);

/** Whether a run of the job has completed while a dependent had this task spec. */
export const hasCompletedFor = ({ annotations }: ServiceSpec, task: TaskSpec): boolean =>
  annotations.labels[COMPLETED_FOR_LABEL]?.includes(dependentDigest(task)) ?? false;
