/**
 * Drives one task's state machine: carries out its effects through the controller, and feeds the results back. To
 * save memory, it does not keep the task object.
 */
import type { OpenTask } from '../../shared/lanes/mesh.ts';
import { hasComposeDefaults } from '../../shared/model/compose-defaults.ts';
import { isLoopback } from '../../shared/model/nodes/engines.ts';
import { isPreviewTask } from '../../shared/model/tasks/preview-tasks.ts';
import { CAUSE_WORDS } from '../../shared/model/tasks/task-cause.ts';
import type { Task } from '../../shared/wire/gen/objects.ts';
import { TaskState, type TaskStatus } from '../../shared/wire/gen/types.ts';
import { NOTHING_ATTACHED, type Attached, type Operation, type Outcome } from './core/decide.ts';
import type { TaskMachine, Effect } from './core/task-machine.ts';
import { Cancellation } from '../../shared/host/tasks/cancellation.ts';
import { outcomeOf } from './executors/outcome.ts';
import { TemporaryError, InterruptedError } from '../../shared/host/tasks/errors.ts';
import type { ExecutorLog } from '../../shared/host/tasks/output.ts';
import type { Controller } from './executors/executor.ts';
import type { Clock } from './executors/simulated/executor.ts';
import { abortable } from '../../shared/kit/abortable.ts';

/** What all runners of a thread share. */
export type RunnerHost = {
  readonly clock: Clock;
  readonly log: ExecutorLog;
  readonly report: (taskId: string, status: TaskStatus) => void;
  /** Called when the task can accept connections from the cluster. */
  readonly open: (task: OpenTask) => void;
  readonly forget: (taskId: string) => void;
  readonly isDiskFull: () => boolean;
  /** Whether this node starts a task again that has ended with its host. */
  readonly mayResume: (taskId: string) => Promise<boolean>;
  /** Runs after a task has stopped, before its resources are removed. */
  readonly beforeRemoval?: ((taskId: string) => Promise<void>) | undefined;
};

const DISK_FULL = `${CAUSE_WORDS.diskFull}; free some space, or remove the preview with "skein stack rm --volumes"`;
const DONE: Outcome = { kind: 'done' };
/**
 * The outcome after a task was restarted in place. It reports the new process and ports, and retries the interrupted
 * operation.
 */
const RESUMED: Outcome = { kind: 'temporary', text: '' };

export class TaskRunner {
  readonly taskId: string;
  readonly serviceId: string;
  readonly controller: Controller;
  readonly #host: RunnerHost;
  readonly #machine: TaskMachine;
  readonly #servesWhileStarting: boolean;
  #isPreview: boolean;
  #cancellation: Cancellation | undefined;
  /** The assignment that the controller has yet to receive. */
  #assigned: Task | undefined;

  constructor(host: RunnerHost, task: Task, controller: Controller, machine: TaskMachine) {
    this.#host = host;
    this.taskId = task.id;
    this.serviceId = task.serviceId;
    this.controller = controller;
    this.#machine = machine;
    this.#servesWhileStarting = hasComposeDefaults(task.serviceAnnotations);
    this.#isPreview = isPreviewTask(task);
  }

  get status(): TaskStatus {
    return this.#machine.status;
  }

  begin(): void {
    this.#obey(this.#machine.begin(this.#host.clock.nowMs()));
  }

  accepts(digest: number, desired: TaskState): boolean {
    return this.#machine.accepts(digest, desired);
  }

  assign(task: Task, digest: number): void {
    this.#assigned = task;
    this.#isPreview = isPreviewTask(task);
    this.#obey(this.#machine.assign(digest, task.desiredState));
  }

  remove(): void {
    this.#obey(this.#machine.remove());
  }

  /** Call when the container runs. Published ports can then lead to the task before it is ready (VIP15). */
  async launched(): Promise<void> {
    const isStarting = (): boolean => this.status.state === TaskState.STARTING;
    if (!this.#servesWhileStarting || !isStarting()) return;
    try {
      // On loopback, Docker's proxy accepts connections before the task listens.
      const ports = await this.controller.localPorts();
      const startingPorts = ports.filter(({ host }) => !isLoopback(host));
      const { taskId, serviceId } = this;
      if (isStarting() && startingPorts.length > 0)
        this.#host.open({ taskId, serviceId, ports: [], startingPorts });
    } catch (error) {
      this.#warn('cannot read the ports of a task', error);
    }
  }

  /** Call while a disk is full. It kills a preview's container, which would keep writing during a grace period. */
  async yieldDisk(): Promise<void> {
    if (!this.#isPreview) return;
    this.#cancellation?.cancel();
    const { state } = this.status;
    if (state === TaskState.STARTING || state === TaskState.RUNNING)
      await this.controller.terminate();
  }

  /** Call when the thread stops. The task keeps running. */
  close(): void {
    this.#cancellation?.cancel();
    this.controller.close();
  }

  #obey(effects: readonly Effect[]): void {
    for (const effect of effects) this.#carryOut(effect);
  }

  #carryOut(effect: Effect): void {
    const { clock, report, forget } = this.#host;
    switch (effect.do) {
      case 'perform':
        this.#perform(effect.operation);
        break;
      case 'cancel':
        this.#cancellation?.cancel();
        break;
      case 'update':
        this.#update();
        break;
      case 'remove':
        this.#remove().then(
          () => this.#obey(this.#machine.removed(DONE)),
          (error: unknown) => this.#removalFailed(outcomeOf(error)),
        );
        break;
      case 'report':
        report(this.taskId, effect.status);
        break;
      case 'retry':
        clock.agenda.at(clock.nowMs() + effect.afterMs, () =>
          this.#obey(this.#machine.retryDue(effect.ticket, clock.nowMs())),
        );
        break;
      case 'terminate':
        this.controller
          .terminate()
          .catch((error: unknown) => this.#warn('cannot terminate a finished task', error));
        break;
      case 'forget':
        this.controller.close();
        forget(this.taskId);
        break;
    }
  }

  #remove(): Promise<void> {
    const { beforeRemoval } = this.#host;
    if (beforeRemoval === undefined) return this.controller.remove();
    return this.controller
      .shutdown(new Cancellation())
      .then(
        () => beforeRemoval(this.taskId),
        // `remove` shuts down too, and reports the error if it recurs.
        () => undefined,
      )
      .then(() => this.controller.remove());
  }

  #perform(operation: Operation): void {
    // Its end is not reported yet, or a replacement would fill the disk of the next node (PRV28).
    if (this.#isPreview && operation !== 'shutdown' && this.#host.isDiskFull()) {
      this.#finish({ kind: 'temporary', text: DISK_FULL });
      return;
    }
    if (operation === 'wait') void this.#reportPorts();
    const cancellation = new Cancellation();
    this.#cancellation = cancellation;
    this.controller[operation](cancellation).then(
      () => this.#finish(DONE),
      (error: unknown) => this.#failed(error, cancellation),
    );
  }

  async #failed(error: unknown, cancellation: Cancellation): Promise<void> {
    const wasRebooted = error instanceof InterruptedError && error.by === 'hostRestart';
    this.#finish(wasRebooted ? await this.#resume(error, cancellation) : outcomeOf(error));
  }

  /** The end is not reported if the task starts again, so its state never goes backwards (TSK30). */
  async #resume(end: InterruptedError, cancellation: Cancellation): Promise<Outcome> {
    try {
      const mayResume = await abortable(this.#host.mayResume(this.taskId), cancellation.signal);
      if (!mayResume || this.controller.resume === undefined) return outcomeOf(end);
      await this.controller.resume(cancellation);
      return RESUMED;
    } catch (error) {
      if (cancellation.cancelled) return { kind: 'cancelled' };
      const outcome = outcomeOf(error);
      if (outcome.kind !== 'fatal') return outcome;
      this.#warn('cannot start a task again after a reboot', error);
      return { ...outcome, text: `${end.message}; cannot start it again: ${outcome.text}` };
    }
  }

  /** Reports the task's ports. It is also called for a task that was started before this thread. */
  async #reportPorts(): Promise<void> {
    try {
      const { controller } = this;
      const [ports, address] = await Promise.all([controller.localPorts(), controller.address?.()]);
      const isRunning = this.#machine.status.state === TaskState.RUNNING;
      const { taskId, serviceId } = this;
      const isReachable = ports.length > 0 || address !== undefined;
      if (isRunning && isReachable) this.#host.open({ taskId, serviceId, ports, address });
    } catch (error) {
      this.#warn('cannot read the ports of a task', error);
    }
  }

  /** Attaches the container and port statuses, unless they cannot be read. */
  #finish(outcome: Outcome): void {
    this.#cancellation = undefined;
    const { controller } = this;
    Promise.all([controller.containerStatus(), controller.portStatus()]).then(
      ([container, ports]) => this.#finished(outcome, { container, ports }),
      (error: unknown) => {
        this.#warn("cannot read the container's status", error);
        this.#finished(outcome, NOTHING_ATTACHED);
      },
    );
  }

  #finished(outcome: Outcome, attached: Attached): void {
    this.#obey(this.#machine.finished(outcome, attached, this.#host.clock.nowMs()));
  }

  #update(): void {
    const task = this.#assigned;
    this.#assigned = undefined;
    const updated = (): void => this.#obey(this.#machine.updated(this.#host.clock.nowMs()));
    if (task === undefined) {
      updated();
      return;
    }
    this.controller.update(task).then(updated, (error: unknown) => {
      this.#warn("cannot update a task's controller", error);
      updated();
    });
  }

  #removalFailed(outcome: Outcome): void {
    if (outcome.kind === 'fatal') this.#warn('cannot clean up a removed task', outcome.text);
    this.#obey(this.#machine.removed(outcome));
  }

  /** A temporary error is in the task's status already, and would be logged with every retry. */
  #warn(text: string, error: unknown): void {
    if (error instanceof TemporaryError) return;
    this.#host.log.warn({ taskId: this.taskId, error: String(error) }, text);
  }
}
