/** The one definition of whether a job, or a service that runs once, has finished. Pure. */
import type { Task } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../wire/gen/types.ts';
import { isJob } from '../checks/service-checks.ts';
import { millisOf } from '../time.ts';

const { ANY } = RestartPolicyRestartCondition;

/** Whether a task that exits successfully is finished rather than restarted. */
export const runsToEnd = (spec: ServiceSpec): boolean =>
  isJob(spec) || (spec.task.restart?.condition ?? ANY) !== ANY;

/** A slot's number, or a node's ID in the global modes. */
type Slot = number | string;

/** A stored task's row. */
type Row = Pick<Task, 'slot' | 'nodeId' | 'desiredState'> & {
  readonly state: TaskState;
  readonly createdAtMs: number;
};

/** Finds the slots that have completed. Tasks may be added in any order. */
export class RunSlots {
  readonly #spec: ServiceSpec;
  readonly #slots = new Map<Slot, { newestMs: number; completedMs?: number; isBusy?: true }>();

  constructor(spec: ServiceSpec) {
    this.#spec = spec;
  }

  /** @param isOfRun whether the task is of the job's current iteration, or has the service's current spec */
  add(task: Task | Row, isOfRun: boolean): void {
    if (task.desiredState >= TaskState.REMOVE || (isJob(this.#spec) && !isOfRun)) return;
    const [state, atMs] =
      'state' in task
        ? [task.state, task.createdAtMs]
        : [task.status.state, millisOf(task.meta.createdAt)];
    const key = totalSlotsOf(this.#spec) === undefined ? task.nodeId : task.slot;
    const slot = this.#slots.getOrInsert(key, { newestMs: atMs });
    slot.newestMs = Math.max(slot.newestMs, atMs);
    if (!isOfRun) return;
    if (state === TaskState.COMPLETE) slot.completedMs = Math.max(slot.completedMs ?? 0, atMs);
    // A node that was down may report a completion after its task was replaced.
    if (state <= TaskState.RUNNING && task.desiredState <= TaskState.COMPLETE) slot.isBusy = true;
  }

  get completed(): ReadonlySet<Slot> {
    const completed = new Set<Slot>();
    for (const [key, { newestMs, completedMs, isBusy }] of this.#slots) {
      if (completedMs === undefined || isBusy) continue;
      // A service that returns to an earlier spec still has that spec's completed tasks, but runs again.
      if (isJob(this.#spec) || completedMs === newestMs) completed.add(key);
    }
    return completed;
  }

  get unfinished(): ReadonlySet<Slot> {
    return new Set(this.#slots.keys()).difference(this.completed);
  }
}

/** How many slots must complete; undefined in the global modes. */
export function totalSlotsOf({ mode }: ServiceSpec): number | undefined {
  if (mode?.case === 'replicated') return Number(mode.value.replicas);
  return mode?.case === 'replicatedJob' ? Number(mode.value.totalCompletions) : undefined;
}

/** Numbers of slots. */
type RunCounts = {
  readonly completed: number;
  /** Matters only in the global modes, whose spec has no total. */
  readonly unfinished: number;
  /** Unfinished slots that get no further attempt. */
  readonly failed?: number;
};

/** A run is open until each of its slots has a result. A global one needs at least one node. */
export function runOutcome(
  spec: ServiceSpec,
  { completed, unfinished, failed = 0 }: RunCounts,
): 'open' | 'completed' | 'failed' {
  const wanted = totalSlotsOf(spec) ?? Math.max(1, completed + unfinished);
  if (completed >= wanted) return 'completed';
  return completed + failed >= wanted ? 'failed' : 'open';
}

/** Whether the restart policy limits the attempts of a task that fails. */
export const givesUp = ({ task: { restart } }: Pick<ServiceSpec, 'task'>): boolean =>
  restart?.condition === RestartPolicyRestartCondition.NONE || (restart?.maxAttempts ?? 0) > 0;
