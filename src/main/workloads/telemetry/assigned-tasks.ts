/** Passes a node's tasks to the telemetry thread. */
import { join } from 'node:path';
import type { RecordedTask, RunningContainer, TaskPlace } from '../../../shared/lanes/telemetry.ts';
import type { ExecutorChoice } from '../../../shared/lanes/tasks.ts';
import { loggedTaskOf } from '../../../shared/client/logs/logged-task.ts';
import { storesLogs } from '../../../shared/model/monitoring/log-store.ts';
import { taskName } from '../../../shared/model/names.ts';
import { hasEnded } from '../../../shared/model/states.ts';
import { isPreviewTask } from '../../../shared/model/tasks/preview-tasks.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState, type TaskStatus } from '../../../shared/wire/gen/types.ts';
import type { Telemetry } from './thread.ts';

export type RecordedExecutor = Exclude<ExecutorChoice, { kind: 'simulated' }>;

/** Where tasks run: in containers, or in processes with a directory each. */
type Runtime = { readonly kind: 'docker' } | Extract<ExecutorChoice, { kind: 'process' }>;

const mayHaveLogs = ({ state }: TaskStatus): boolean =>
  state >= TaskState.STARTING && state !== TaskState.REJECTED;

export class AssignedTasks {
  readonly #telemetry: Telemetry;
  readonly #executor: Runtime;
  readonly #awaitsRunning: boolean;
  /** Containers that may start again. The thread would take their logs for complete. */
  readonly #rebooted = new Set<string>();

  /** @param awaitsRunning `running` is called for each container, so the thread need not poll one that is starting */
  constructor(telemetry: Telemetry, executor: Runtime, { awaitsRunning = false } = {}) {
    this.#awaitsRunning = awaitsRunning;
    this.#telemetry = telemetry;
    this.#executor = executor;
  }

  /** A task from the task database, with its stored status. */
  restore(bytes: Uint8Array, wasRebooted = false): void {
    const task = Task.decode(bytes);
    const recorded = this.#recorded(task, task.status);
    if (recorded === undefined) return;
    if (!wasRebooted || !this.#awaitsRunning) return this.#telemetry.put(recorded);
    this.#rebooted.add(task.id);
    this.#telemetry.hold(recorded);
  }

  update(taskId: string, status: TaskStatus, stored: () => Uint8Array | undefined): void {
    if (this.#rebooted.has(taskId) && !hasEnded(status)) return;
    const known = this.#telemetry.task(taskId);
    const bytes = known === undefined && mayHaveLogs(status) ? stored() : undefined;
    const task = known ?? (bytes && this.#recorded(Task.decode(bytes), status));
    if (task === undefined) return;
    if (this.#awaitsRunning && status.state === TaskState.STARTING) this.#telemetry.hold(task);
    else this.#telemetry.put({ ...task, hasEnded: hasEnded(status) });
  }

  running(taskId: string, running: RunningContainer): void {
    this.#rebooted.delete(taskId);
    const task = this.#telemetry.task(taskId);
    if (task?.place.kind !== 'container') return;
    this.#telemetry.put({ ...task, place: { ...task.place, running } });
  }

  #recorded(task: Task, status: TaskStatus): RecordedTask | undefined {
    if (!mayHaveLogs(status) || task.spec.runtime?.case !== 'container') return undefined;
    const { nodeId: _, ...names } = loggedTaskOf(task);
    return {
      ...names,
      hasEnded: hasEnded(status),
      place: this.#placeOf(task),
      storesLogs: storesLogs(task.serviceAnnotations.labels),
      ...(isPreviewTask(task) && { isPreview: true }),
    };
  }

  #placeOf(task: Task): TaskPlace {
    const executor = this.#executor;
    return executor.kind === 'docker'
      ? { kind: 'container', container: taskName(task) }
      : { kind: 'process', directory: join(executor.stateDir, 'tasks', task.id) };
  }
}
