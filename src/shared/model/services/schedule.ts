/** Jobs that run at certain times: a label of the service says when. */
import type { Service } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { LABELS } from '../labels/table.ts';

export const SCHEDULE_LABEL = LABELS.schedule.key;

/** When the job runs, in cron's syntax; undefined for one that runs when it is created or updated. */
export const scheduleOf = ({ annotations }: Pick<ServiceSpec, 'annotations'>): string | undefined =>
  annotations.labels[SCHEDULE_LABEL];

/** The time zone that a schedule names. Without one, it is in UTC. */
export const zoneOf = (schedule: string): string | undefined =>
  /^\s*(?:CRON_)?TZ=(\S*)/.exec(schedule)?.[1];

/** Whether a job with a schedule waits for its first run. */
export const awaitsFirstRun = ({ spec, jobStatus }: Pick<Service, 'spec' | 'jobStatus'>): boolean =>
  jobStatus !== undefined &&
  jobStatus.lastExecution === undefined &&
  scheduleOf(spec) !== undefined;

/** A job with a schedule and no replicas, which is how schedulers for Swarm want it written (CHG51). */
export const neverRuns = (spec: ServiceSpec): boolean =>
  spec.mode?.case === 'replicatedJob' &&
  spec.mode.value.totalCompletions === 0n &&
  scheduleOf(spec) !== undefined;
