/** What managers and clients both know about releases (docs/deploy/releases.md). */
import type { Release, ReleaseCheck } from '../../wire/gen/releases.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { isJob } from '../checks/service-checks.ts';
import { needsOf } from '../depends-on.ts';
import { isAbandoned } from './job-runs.ts';
import { scheduleOf } from './schedule.ts';
import { LABELS } from '../labels/table.ts';

export const RELEASES = {
  /** Per stack. The newest successful release is kept as well. */
  kept: 10,
  /** Of a message or an error. */
  textLengthMax: 1000,
  changedMax: 100,
  jobsMax: 1000,
  buildArgumentsMax: 1000,
  /** Of one release before and after compression. It has to fit into a raft entry. */
  specBytesMax: 16 * 2 ** 20,
  storedBytesMax: 2 ** 20,
  /** A lock expires this long after its last renewal. */
  lockMs: 20_000,
  renewMs: 4000,
  /** How long a token may restore a spec that it has replaced, even if it keeps its lock. */
  replacedMs: 24 * 3_600_000,
  /** Of such a spec. It shares a raft entry with its service. */
  replacedBytesMax: 2 ** 18,
  /** Without `--atomic`, a release gets at least this long, even if its command waits less. */
  checkMsMin: 600_000,
} as const;

/** When a release that has not converged has failed. 0 is no limit. */
export const checkTimeoutMs = ({ atomic, timeoutMs }: ReleaseCheck): number =>
  atomic || timeoutMs === 0 ? timeoutMs : Math.max(timeoutMs, RELEASES.checkMsMin);

/** Whether a release has failed only for reasons that no rollback removes. */
export const isBlameless = ({ failures, continues }: ReleaseCheck): boolean =>
  !continues && failures.length > 0 && failures.every(({ cause }) => cause === 'old-tasks');

export const OUTCOMES = ['deploying', 'succeeded', 'failed', 'interrupted', 'unverified'] as const;
export type Outcome = (typeof OUTCOMES)[number];

export const LOCK_ACTIONS = ['deploy', 'rollback', 'removal'] as const;
export type LockAction = (typeof LOCK_ACTIONS)[number];

/** The jobs for which a restored service no longer waits, separated by commas. They still count as jobs. */
export const SKIPPED_JOBS_LABEL = LABELS.skippedJobs.key;

/** The services whose completion this one awaits, or awaited before a rollback. */
export const awaitedJobs = ({ annotations: { labels } }: ServiceSpec): string[] => [
  ...needsOf(labels).flatMap(({ name, condition }) => (condition === 'completed' ? [name] : [])),
  ...(labels[SKIPPED_JOBS_LABEL]?.split(',') ?? []),
];

/**
 * Whether storing one of a stack's specs runs a job, so that a rollback leaves it alone. In Compose, a migration is
 * an ordinary service whose completion another one awaits.
 */
export function jobTest(specs: readonly ServiceSpec[]): (spec: ServiceSpec) => boolean {
  const isMigration = migrationTest(specs);
  return (spec) => isMigration(spec) || (isJob(spec) && scheduleOf(spec) === undefined);
}

/**
 * Whether a service is a job that one of these awaits. After a failed first deploy nothing awaits it yet, but its
 * run is abandoned.
 */
export function migrationTest(specs: readonly ServiceSpec[]): (spec: ServiceSpec) => boolean {
  const awaited = new Set(specs.flatMap(awaitedJobs));
  return (spec) =>
    (awaited.has(spec.annotations.name) || isAbandoned(spec)) && scheduleOf(spec) === undefined;
}

/** The names of the jobs that were run by the releases after this one. */
export const jobsSince = (
  { number }: Pick<Release, 'number'>,
  releases: readonly Release[],
): ReadonlySet<string> =>
  new Set(releases.flatMap((each) => (each.number > number ? each.jobs : [])));
