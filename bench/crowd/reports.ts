/**
 * A simulated worker's tasks: each goes through the states of a container, in the time that its `skein.sim.*` labels
 * give. Skein's own reporter, or one like Docker Engine's, sends the states to the manager.
 */
import { Reporter } from '../../src/main/orchestration/agent/reporter.ts';
import { Random } from '../../src/shared/kit/random.ts';
import { TaskState, TaskStatus } from '../../src/shared/wire/gen/types.ts';
import {
  type Action,
  isLocal,
  nextAction,
  NOTHING_ATTACHED,
  observe,
  type Outcome,
} from '../../src/workers/tasks/core/decide.ts';
import type { ReportMode } from './messages.ts';
import { SingleReporter } from './single-reporter.ts';
import { type ServiceFacts, type TaskAssignment, writeReports } from './wire.ts';

const ASSIGNED = TaskStatus.create({ state: TaskState.ASSIGNED });
const DONE: Outcome = { kind: 'done' };
const CRASHED: Outcome = { kind: 'fatal', text: 'task: non-zero exit (1)', exitCode: 1 };

export type HeldTask = {
  readonly id: string;
  readonly service: ServiceFacts;
  /** The encoded task, kept only if it has network addresses that the benchmark checks. */
  readonly bytes: Uint8Array | undefined;
  status: TaskStatus;
  /** The last state that the manager has acknowledged. */
  state: TaskState;
  desired: TaskState;
  /** Whether the task is in a simulated step that takes time, such as starting. */
  isBusy: boolean;
};

/** The session to which statuses are sent. */
export type ReportSession = {
  readonly id: string;
  /** Sends an `UpdateTaskStatusRequest`; rejects when the session is over. */
  readonly report: (bytes: Uint8Array) => Promise<void>;
};

export type ReporterOptions = {
  readonly mode: ReportMode;
  /** The random seed for the tasks' start times. */
  readonly seed: number;
  /** Called when the manager has acknowledged a task's state. */
  readonly onState: (state: TaskState) => void;
  /** Called when the manager has answered a report call. */
  readonly onCall: () => void;
};

function reporterOf(mode: ReportMode): Reporter | SingleReporter {
  if (mode === 'engine') return new SingleReporter('newest');
  if (mode === 'each') return new SingleReporter('all');
  // Ignore errors here: a failed call ends the session, which reports why.
  return new Reporter(() => undefined);
}

/** Whether this mode reports a task's current state, given the task's next action. */
function isReported(mode: ReportMode, next: Action | undefined): boolean {
  if (next === undefined || next === 'wait') return true;
  return mode === 'batched' ? !isLocal(next) : mode !== 'last';
}

export class Reports {
  readonly #tasks = new Map<string, HeldTask>();
  readonly #options: ReporterOptions;
  readonly #reporter: Reporter | SingleReporter;
  readonly #random: Random;

  constructor(options: ReporterOptions) {
    this.#options = options;
    this.#reporter = reporterOf(options.mode);
    this.#random = new Random(BigInt(options.seed));
  }

  get tasks(): ReadonlyMap<string, HeldTask> {
    return this.#tasks;
  }

  /** Starts reporting on a new session, and resends every task's status. */
  open(session: ReportSession): void {
    this.#reporter.open(async (updates) => {
      await session.report(writeReports(session.id, updates));
      this.#options.onCall();
      for (const { taskId, status } of updates) {
        const task = this.#tasks.get(taskId);
        if (task !== undefined) task.state = status.state;
        this.#options.onState(status.state);
      }
    });
    for (const { id, status } of this.#tasks.values()) this.#reporter.report(id, status);
  }

  /** Stops reporting. Statuses are kept until the next session. */
  close(): void {
    this.#reporter.close();
  }

  /** Applies an assignment: adds the task or changes its desired state. */
  want({ id, desired, service, bytes }: TaskAssignment): void {
    const task = this.#tasks.getOrInsertComputed(id, () => ({
      id,
      service,
      bytes: service.networkIds.length > 0 ? Buffer.from(bytes) : undefined,
      status: ASSIGNED,
      state: ASSIGNED.state,
      desired,
      isBusy: false,
    }));
    task.desired = desired;
    this.#advance(task);
  }

  /** Removes a task, and returns whether the worker had it. */
  remove(id: string): boolean {
    this.#reporter.forget(id);
    return this.#tasks.delete(id);
  }

  /** Makes up to `count` running tasks exit with an error, and returns how many did. */
  fail(count: number, serviceId?: string): number {
    let failed = 0;
    for (const task of this.#tasks.values()) {
      if (failed === count) break;
      if (serviceId !== undefined && task.service.id !== serviceId) continue;
      if (nextAction(task.status.state, task.desired) !== 'wait') continue;
      this.#finish(task, 'wait', CRASHED);
      failed += 1;
    }
    return failed;
  }

  #advance(task: HeldTask): void {
    const action = nextAction(task.status.state, task.desired);
    if (task.isBusy || action === undefined || action === 'wait') return;
    const ms = this.#durationMs(task, action);
    task.isBusy = true;
    if (ms === 0) this.#finish(task, action, DONE);
    else setTimeout(() => this.#finish(task, action, DONE), ms);
  }

  #durationMs({ service: { plan } }: HeldTask, action: Action): number {
    if (action !== 'prepare' && action !== 'start') return 0;
    const [least, most] = action === 'prepare' ? plan.prepareMs : plan.startMs;
    return least + (most - least) * this.#random.unit();
  }

  #finish(task: HeldTask, action: Action, outcome: Outcome): void {
    if (!this.#tasks.has(task.id)) return;
    task.isBusy = false;
    task.status = observe(task.status, action, { outcome, attached: NOTHING_ATTACHED }, Date.now());
    if (isReported(this.#options.mode, nextAction(task.status.state, task.desired)))
      this.#reporter.report(task.id, task.status);
    this.#advance(task);
  }
}
