/** A job's last result and its next run, for the lists of the CLI and the console. Pure. */
import { isAbandoned } from '../../model/services/job-runs.ts';
import { runOutcome } from '../../model/services/run-outcome.ts';
import { neverRuns, scheduleOf } from '../../model/services/schedule.ts';
import { hasFailed } from '../../model/states.ts';
import { isStopped } from '../../model/stopped.ts';
import { taskCondition } from '../../model/tasks/task-condition.ts';
import { millisOf } from '../../model/time.ts';
import { scheduleProblem, timesOf } from '../../spec/cron.ts';
import type { ListServiceStatusesResponseServiceStatus as Status } from '../../wire/gen/control.ts';
import type { Service, Task } from '../../wire/gen/objects.ts';
import { TaskState } from '../../wire/gen/types.ts';

export type JobResult =
  | 'never-run'
  /** Its tasks have not started yet. */
  | 'waiting'
  | 'running'
  | 'succeeded'
  /** An attempt has failed, and another follows. */
  | 'retrying'
  | 'failed'
  /** It was ended before it had a result. */
  | 'stopped';

export type JobRun = {
  readonly result: JobResult;
  /** When the run ended, or else when it began. Undefined if that is unknown. */
  readonly atMs: number | undefined;
  /** Of the last failed attempt; empty unless the result is `failed` or `retrying`. */
  readonly error: string;
};

/** How many of a job's tasks have to complete. */
export function completionsOf({ spec: { mode } }: Service, status: Status): number {
  if (mode?.case === 'replicatedJob') return Number(mode.value.totalCompletions);
  return status.desiredTasks + (mode?.case === 'globalJob' ? status.completedTasks : 0);
}

const runOf = ({ jobIteration, specVersion }: Task): number =>
  (jobIteration ?? specVersion)?.index ?? 0;
const reportedMs = ({ status }: Task): number => millisOf(status.timestamp);

const latest = (tasks: readonly Task[], key: (task: Task) => number): Task | undefined =>
  tasks.reduce<Task | undefined>(
    (a, b) => (a === undefined || key(b) >= key(a) ? b : a),
    undefined,
  );

/** @param all the job's tasks; without them, as for a very large job, only the counts are used */
export function lastRunOf(service: Service, status: Status, all: readonly Task[]): JobRun {
  const newest = latest(all, runOf);
  const tasks = all.filter((task) => newest !== undefined && runOf(task) === runOf(newest));
  const startMs = millisOf(service.jobStatus?.lastExecution ?? newest?.meta.createdAt) || undefined;
  const run = (result: JobResult, task?: Task): JobRun => ({
    result,
    atMs: (task && reportedMs(task)) || startMs,
    error: task !== undefined && hasFailed(task) ? task.status.err : '',
  });
  if (status.runningTasks > 0) return run('running');
  const completed = tasks.filter((task) => task.status.state === TaskState.COMPLETE);
  const succeeded = run('succeeded', latest(completed, reportedMs));
  const isComplete = (count: number): boolean => {
    const unfinished = completionsOf(service, status) - count;
    return count > 0 && runOutcome(service.spec, { completed: count, unfinished }) === 'completed';
  };
  if (isComplete(status.completedTasks)) return succeeded;
  const isHalted = isStopped(service.spec) || isAbandoned(service.spec);
  if (newest === undefined) {
    if (isHalted) return run('stopped');
    return run(startMs === undefined ? 'never-run' : 'waiting');
  }
  const isGlobal = service.spec.mode?.case === 'global' || service.spec.mode?.case === 'globalJob';
  const slotOf = ({ slot, nodeId }: Task): string | number => (isGlobal ? nodeId : slot);
  const done = new Set(completed.map(slotOf));
  const open = tasks.filter((task) => !done.has(slotOf(task)));
  const failure = latest(open.filter(hasFailed), reportedMs);
  // A task that could not be prepared stays wanted until its next attempt.
  const goesOn = open.some((task) =>
    task.status.state === TaskState.REJECTED
      ? task.desiredState <= TaskState.COMPLETE
      : !['ended', 'stopping'].includes(taskCondition(task, undefined)),
  );
  if (failure !== undefined) return run(goesOn ? 'retrying' : 'failed', failure);
  if (goesOn) return run('waiting');
  if (open.length > 0) return run('stopped', latest(open, reportedMs));
  // The counts are those of the current spec, which a scheduled job may not have run yet.
  if (scheduleOf(service.spec) !== undefined) return succeeded;
  if (!isHalted) return run('waiting');
  const isThisRun = runOf(newest) === (service.jobStatus?.jobIteration.index ?? runOf(newest));
  return isThisRun && isComplete(done.size) ? succeeded : run('stopped');
}

/** Undefined for a job without a schedule, and for one that is stopped or has no replicas. */
export function nextRunMs({ spec }: Service, nowMs: number): number | undefined {
  const text = scheduleOf(spec);
  if (
    text === undefined ||
    isStopped(spec) ||
    neverRuns(spec) ||
    scheduleProblem(spec) !== undefined
  )
    return undefined;
  return timesOf(text)(nowMs);
}
