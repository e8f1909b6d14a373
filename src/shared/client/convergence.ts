/**
 * Whether a service runs as asked: judged again and again from what the manager shows, until it does,
 * or until it is plain that it will not.
 *
 * A replicated or global service has converged when as many tasks of its newest spec run as it wants,
 * none of an older spec is meant to run, and that has held for a while. Tasks that were to run once
 * and have completed count as running; a job has converged when it is complete.
 */
import { HAS_FAILED } from '../model/depends-on.ts';
import { taskName } from '../model/names.ts';
import { awaitsFirstRun, scheduleOf } from '../model/schedule.ts';
import { durationMs, millisOf } from '../model/time.ts';
import { stallOf } from '../model/update-stall.ts';
import type { Service, Task } from '../wire/gen/objects.ts';
import {
  RestartPolicyRestartCondition,
  TaskState,
  UpdateStatusUpdateState,
} from '../wire/gen/types.ts';
import { taskError } from './diagnose-task.ts';

/** What is seen of a service at one moment. */
export type Observation = {
  readonly service: Service;
  /** As `ListServiceStatuses` counts. */
  readonly desiredTasks: number;
  readonly completedTasks: number;
  readonly tasks: readonly Task[];
  /** Those of the tasks that match the newest spec. */
  readonly upToDate: ReadonlySet<string>;
  /** Nodes that are paused: a global service's tasks there stay as they are. */
  readonly pausedNodes: ReadonlySet<string>;
  /** The status messages of nodes that are down, by id. Tasks that are kept there do not count as running. */
  readonly downNodes: ReadonlyMap<string, string>;
};

/** A task that changed its state since it was last seen. */
export type Transition = {
  readonly task: string;
  readonly state: TaskState;
  readonly error: string;
};

export type Outcome = 'waiting' | 'converged' | 'failed' | 'paused' | 'rolled-back' | 'stalled';

export type Judgement = {
  readonly outcome: Outcome;
  /** Tasks that are as they should be, and how many there should be. */
  readonly ready: number;
  readonly wanted: number;
  /** Tasks of an older spec that run on, and serve, meanwhile. */
  readonly older: number;
  /** What stands in the way: of a task, with its error; or of the update. Empty when nothing does. */
  readonly problem: string;
  /** The failed task that is the problem. Tasks of earlier versions of the service do not count. */
  readonly failedTask?: Task | undefined;
  readonly transitions: readonly Transition[];
};

export type ConvergenceOptions = {
  /** How long all tasks must have been ready. */
  readonly stableMs: number;
  /** Failures of one slot after which it counts as failing. */
  readonly failuresMax: number;
  /** A rollback that has completed is what was asked for, or was there before: its tasks are judged. */
  readonly acceptsRollback?: boolean;
  /** The run of a job with a schedule is judged: else nobody has asked for it, and the job is as it should be. */
  readonly followsRun?: boolean;
};

export const CONVERGENCE_DEFAULTS: ConvergenceOptions = { stableMs: 2000, failuresMax: 3 };

/** A global service has a slot on each node; the first slot of a job is number 0. */
const slotsOf =
  (service: Service) =>
  ({ slot, nodeId }: Task): string =>
    isGlobal(service) ? nodeId : String(slot);
const isGlobal = ({ spec: { mode } }: Service): boolean =>
  mode?.case === 'global' || mode?.case === 'globalJob';
/** `web.2`, without the task's own id. */
const shortName = (task: Task): string => taskName(task).replace(new RegExp(`\\.${task.id}$`), '');

const isJob = ({ spec: { mode } }: Service): boolean =>
  mode?.case === 'replicatedJob' || mode?.case === 'globalJob';
/** Of the newest spec; and of this run, since those of a job's last one go only a moment after it is updated. */
const isCurrent = ({ id, jobIteration }: Task, { service, upToDate }: Observation): boolean =>
  upToDate.has(id) && (jobIteration?.index ?? 0) === (service.jobStatus?.jobIteration.index ?? 0);

const hasFailed = ({ status: { state } }: Task): boolean =>
  state === TaskState.FAILED || state === TaskState.REJECTED;
const isMeantToRun = ({ desiredState }: Task): boolean => desiredState <= TaskState.COMPLETE;
/** Runs, or will without anybody's doing. */
const isLive = (task: Task): boolean =>
  isMeantToRun(task) && task.status.state <= TaskState.RUNNING;

export class Convergence {
  readonly #options: ConvergenceOptions;
  readonly #states = new Map<string, TaskState>();
  /** Failures seen since this began, by slot. */
  readonly #failures = new Map<string, Set<string>>();
  /** Failed before this began, so nothing to do with what is waited for. */
  #earlier: ReadonlySet<string> | undefined;
  #readySinceMs: number | undefined;
  #inVainSinceMs: number | undefined;

  constructor(options: ConvergenceOptions = CONVERGENCE_DEFAULTS) {
    this.#options = options;
  }

  /** `nowMs` must not run backwards. */
  observe(seen: Observation, nowMs: number): Judgement {
    this.#earlier ??= new Set(
      seen.tasks.filter((t) => hasFailed(t) && !isMeantToRun(t)).map((t) => t.id),
    );
    const current = seen.tasks.filter((task) => isCurrent(task, seen));
    const transitions = this.#transitions(seen.tasks);
    this.#countFailures(seen.service, current);
    const isIdle = !this.#isToRun(seen.service);
    const count = isIdle ? NOTHING_ASKED : counted(seen, current);
    const problem = problemOf(current) || nodeProblemOf(seen, current);
    const { ready, wanted } = count;
    const failedTask = failedTaskOf(current);
    const base = { ready, wanted, older: runningOlder(seen), problem, failedTask, transitions };
    const ended = endOfUpdate(seen, this.#options);
    if (ended !== undefined) return { ...base, ...ended };
    // An update comes to an end by itself, and that says more: it may be rolled back.
    const isOpen = isUpdating(seen.service);
    const failure = isIdle || isOpen ? undefined : this.#failureOf(seen, current, count);
    if (failure !== undefined) return { ...base, problem: failure, outcome: 'failed' };
    if (this.#waitsInVain(isIdle ? [] : current, nowMs)) return { ...base, outcome: 'failed' };
    if (!count.complete || isOpen) {
      this.#readySinceMs = undefined;
      return { ...base, outcome: 'waiting' };
    }
    this.#readySinceMs ??= nowMs;
    const hold = count.isFinal ? 0 : this.#options.stableMs;
    const outcome = nowMs - this.#readySinceMs >= hold ? 'converged' : 'waiting';
    return { ...base, problem: '', outcome };
  }

  #isToRun(service: Service): boolean {
    if (!isJob(service) || scheduleOf(service.spec) === undefined) return true;
    return this.#options.followsRun === true && !awaitsFirstRun(service);
  }

  #transitions(tasks: readonly Task[]): readonly Transition[] {
    const isFirst = this.#states.size === 0;
    const changed: Transition[] = [];
    for (const task of tasks) {
      const { state, err } = task.status;
      const before = this.#states.get(task.id);
      this.#states.set(task.id, state);
      const isOld = before === undefined && isFirst && state >= TaskState.RUNNING;
      if (before === state || isOld) continue;
      changed.push({ task: shortName(task), state, error: err });
    }
    return changed;
  }

  #countFailures(service: Service, current: readonly Task[]): void {
    const slotOf = slotsOf(service);
    for (const task of current) {
      if (!hasFailed(task) || this.#earlier?.has(task.id) === true) continue;
      const slot = slotOf(task);
      this.#failures.set(slot, (this.#failures.get(slot) ?? new Set()).add(task.id));
    }
  }

  /** Why it will not come to be as asked; undefined while it may. */
  #failureOf(seen: Observation, current: readonly Task[], count: Count): string | undefined {
    if (this.#keepsFailing(seen, current)) return problemOf(current);
    const last = lastOfSlot(seen, current, count);
    if (last === undefined) return undefined;
    const why = last.status.state === TaskState.COMPLETE ? 'has ended' : 'was taken from its node';
    return (
      problemOf([last]) || `${shortName(last)}: ${why}, and its restart policy allows no other`
    );
  }

  /** For a service that has failed. That must hold for a while: it may have been repaired with this one. */
  #waitsInVain(current: readonly Task[], nowMs: number): boolean {
    const doesNow = current.some((task) => isLive(task) && task.status.err.includes(HAS_FAILED));
    this.#inVainSinceMs = doesNow ? (this.#inVainSinceMs ?? nowMs) : undefined;
    return nowMs - (this.#inVainSinceMs ?? Infinity) >= this.#options.stableMs;
  }

  /** A slot fails again and again. A job with so many attempts gets them all: the last may succeed. */
  #keepsFailing({ service }: Observation, current: readonly Task[]): boolean {
    const { maxAttempts = 0, window } = service.spec.task.restart ?? {};
    if (isJob(service) && maxAttempts > 0 && durationMs(window) === 0) return false;
    const isFine = (task: Task): boolean =>
      isMeantToRun(task) &&
      (task.status.state === TaskState.RUNNING ||
        (isJob(service) && task.status.state === TaskState.COMPLETE));
    const fine = new Set(current.filter(isFine).map(slotsOf(service)));
    return [...this.#failures].some(
      ([slot, ids]) => !fine.has(slot) && ids.size >= this.#options.failuresMax,
    );
  }
}

/**
 * A task that has not done its work and that none will follow, whether it ended now or before the wait began: the
 * leader takes a task back in the write that makes its successor.
 */
function lastOfSlot(
  { service, tasks, upToDate }: Observation,
  current: readonly Task[],
  count: Count,
): Task | undefined {
  const { condition, maxAttempts = 0 } = service.spec.task.restart ?? {};
  if (condition !== RestartPolicyRestartCondition.NONE && maxAttempts === 0) return undefined;
  const isUnderWay = (task: Task): boolean =>
    isLive(task) && (isJob(service) || task.status.state < TaskState.RUNNING);
  // Then what has failed is on a node that is not to have a task.
  if (count.ready + current.filter(isUnderWay).length >= count.wanted) return undefined;
  const slotOf = slotsOf(service);
  const slots = Map.groupBy(tasks, slotOf);
  const isLast = (task: Task): boolean =>
    (slots.get(slotOf(task)) ?? []).every(
      (other) =>
        millisOf(other.meta.createdAt) <= millisOf(task.meta.createdAt) &&
        !(isLive(other) && upToDate.has(other.id)),
    );
  const runsToEnd = isJob(service) || condition !== RestartPolicyRestartCondition.ANY;
  const isDone = ({ status }: Task): boolean => runsToEnd && status.state === TaskState.COMPLETE;
  // Of a node that is taken out of a global service nothing more is asked.
  const counts = (task: Task): boolean =>
    !isGlobal(service) || hasFailed(task) || task.status.state === TaskState.COMPLETE;
  return current.find(
    (task) =>
      task.desiredState === TaskState.SHUTDOWN && !isDone(task) && counts(task) && isLast(task),
  );
}

type Count = {
  readonly ready: number;
  readonly wanted: number;
  readonly complete: boolean;
  /** Nothing can change it any more. */
  readonly isFinal: boolean;
};

const NOTHING_ASKED: Count = { ready: 0, wanted: 0, complete: true, isFinal: true };

function counted(seen: Observation, current: readonly Task[]): Count {
  const { mode } = seen.service.spec;
  if (mode?.case === 'replicatedJob') {
    const wanted = Number(mode.value.totalCompletions);
    const ready = seen.completedTasks;
    return { ready, wanted, complete: ready >= wanted, isFinal: true };
  }
  if (mode?.case === 'globalJob') {
    const ready = seen.completedTasks;
    const wanted = ready + seen.desiredTasks;
    return { ready, wanted, complete: seen.desiredTasks === 0, isFinal: ready > 0 };
  }
  const live = current.filter(isLive);
  const running = live.filter(
    ({ status, nodeId }) => status.state === TaskState.RUNNING && !seen.downNodes.has(nodeId),
  ).length;
  const done = completedSlots(seen.service, current).size;
  const older = seen.tasks.filter((task) => isMeantToRun(task) && !seen.upToDate.has(task.id));
  const isKept = (task: Task): boolean =>
    mode?.case === 'global' && seen.pausedNodes.has(task.nodeId);
  const wanted =
    mode?.case === 'replicated'
      ? Number(mode.value.replicas)
      : Math.max(seen.desiredTasks - older.filter(isKept).length, live.length);
  // A node may have been drained since its task completed.
  const ready = mode?.case === 'global' ? Math.min(wanted, running + done) : running + done;
  const isFinal = wanted > 0 && running === 0 && ready === wanted;
  return {
    ready,
    wanted,
    complete: ready === wanted && live.length === running && older.every(isKept),
    isFinal,
  };
}

function runningOlder({ tasks, upToDate }: Observation): number {
  const isOlder = (task: Task): boolean => isMeantToRun(task) && !upToDate.has(task.id);
  return tasks.filter((task) => isOlder(task) && task.status.state === TaskState.RUNNING).length;
}

/** Whether a service is no job, and yet does not restart a task that exits successfully. */
export function isOneOff(service: Service): boolean {
  const { ANY } = RestartPolicyRestartCondition;
  return !isJob(service) && (service.spec.task.restart?.condition ?? ANY) !== ANY;
}

/** Slots whose task has completed and is not run again. @param current the tasks that have the newest spec */
export function completedSlots(service: Service, current: readonly Task[]): ReadonlySet<string> {
  if (!isOneOff(service)) return new Set();
  const slotOf = slotsOf(service);
  const slots = new Set(
    current.filter(({ status }) => status.state === TaskState.COMPLETE).map(slotOf),
  );
  for (const task of current.filter(isLive)) slots.delete(slotOf(task));
  return slots;
}

function nodeProblemOf({ downNodes }: Observation, current: readonly Task[]): string {
  const task = current.find((each) => isLive(each) && downNodes.has(each.nodeId));
  return task === undefined
    ? ''
    : `${shortName(task)}: node is down: ${downNodes.get(task.nodeId)}`;
}

/** The task that most recently reported why it does not run. */
function newestWithError(current: readonly Task[]): Task | undefined {
  let newest: Task | undefined;
  for (const task of current) {
    const { state, err } = task.status;
    if (err === '' || state === TaskState.RUNNING || state === TaskState.COMPLETE) continue;
    const at = task.status.timestamp?.seconds ?? 0;
    if (newest === undefined || at >= (newest.status.timestamp?.seconds ?? 0)) newest = task;
  }
  return newest;
}

function problemOf(tasks: readonly Task[]): string {
  const task = newestWithError(tasks);
  return task === undefined ? '' : `${shortName(task)}: ${taskError(task)}`;
}

const failedTaskOf = (tasks: readonly Task[]): Task | undefined =>
  newestWithError(tasks.filter(({ status }) => status.state === TaskState.FAILED));

function isUpdating(service: Service): boolean {
  // SwarmKit, and earlier versions, leave a job that was rolled back as started for ever.
  const state = isJob(service) ? undefined : service.updateStatus?.state;
  return (
    state === UpdateStatusUpdateState.UPDATING || state === UpdateStatusUpdateState.ROLLBACK_STARTED
  );
}

function endOfUpdate(
  seen: Observation,
  { acceptsRollback = false }: ConvergenceOptions,
): Pick<Judgement, 'outcome' | 'problem' | 'failedTask'> | undefined {
  const { PAUSED, ROLLBACK_PAUSED, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;
  const state = seen.service.updateStatus?.state;
  const stall = stallOf(seen.service.updateStatus);
  if (stall !== undefined) return { outcome: 'stalled', problem: stall };
  if (state === PAUSED || state === ROLLBACK_PAUSED)
    return { outcome: 'paused', ...whyEnded(seen) };
  if (state !== ROLLBACK_COMPLETED || acceptsRollback) return undefined;
  return { outcome: 'rolled-back', ...whyEnded(seen) };
}

/** The status names a task at most: what went wrong is for the tasks of the update to say. */
function whyEnded({
  service: { updateStatus },
  tasks,
}: Observation): Pick<Judgement, 'problem' | 'failedTask'> {
  const sinceMs = millisOf(updateStatus?.startedAt);
  const failed = tasks.filter(
    (task) => hasFailed(task) && millisOf(task.meta.createdAt) >= sinceMs,
  );
  const texts = [updateStatus?.message ?? '', problemOf(failed)].filter((text) => text !== '');
  return { problem: texts.join('; '), failedTask: failedTaskOf(failed) };
}
