/**
 * Runs the task controllers of one thread: receives assignments, keeps a runner for each task, and sends each
 * task's latest status in batches (SPEC.md, rules ENG1 to ENG6).
 */
import assert from 'node:assert/strict';
import { freeBuffer } from '../../shared/kit/free-buffer.ts';
import { controllerStopped } from '../../shared/lanes/access.ts';
import { messageOnly, Responder } from '../../shared/lanes/calls.ts';
import type { Sender } from '../../shared/lanes/lane.ts';
import {
  threadOf,
  type ControllerCalls,
  type FromTasks,
  type ResumeDecision,
  type ToTasks,
} from '../../shared/lanes/tasks.ts';
import { NO_STORAGE, type NodeStorage, type VolumeRequest } from '../../shared/lanes/volumes.ts';
import { Config, Secret, Task } from '../../shared/wire/gen/objects.ts';
import { PullImageRequest } from '../../shared/wire/gen/registries.ts';
import { NodeDescription, TaskState, TaskStatus } from '../../shared/wire/gen/types.ts';
import { accessHandler } from '../../shared/host/tasks/access-host.ts';
import { RETRY_AFTER_MS, unresolved } from './core/decide.ts';
import { DependencyStore } from './core/dependencies.ts';
import { taskDigest } from './core/digest.ts';
import { TaskMachine } from './core/task-machine.ts';
import { TemporaryError } from '../../shared/host/tasks/errors.ts';
import type { ExecutorLog } from '../../shared/host/tasks/output.ts';
import type { Fences } from './executors/docker/volumes/fences.ts';
import type { Controller, Executor } from './executors/executor.ts';
import type { Clock } from './executors/simulated/executor.ts';
import { LogSubscriptions } from './logs.ts';
import { TaskRunner, type RunnerHost } from './runner.ts';

/** Statuses in one message. */
const BATCH = 256;
/** The retry delay if leftovers cannot be listed. */
const SETTLE_AGAIN_MS = 10_000;

export type TaskHostOptions = {
  readonly nodeId: string;
  readonly executor: Executor;
  readonly clock: Clock;
  readonly log: ExecutorLog;
  readonly lane: Sender<FromTasks>;
  /** This thread's index among the node's `threads` controller threads. */
  readonly index: number;
  readonly threads: number;
  /** The cluster has removed or refused the node, so every task is shut down. */
  readonly isRemoved?: boolean | undefined;
  readonly beforeRemoval?: RunnerHost['beforeRemoval'];
  readonly askToResume?: (taskId: string) => Promise<ResumeDecision>;
  readonly fences?: Fences | undefined;
  readonly volumes?: (request: VolumeRequest) => Promise<NodeStorage>;
};

export class TaskHost {
  readonly #options: TaskHostOptions;
  readonly #host: RunnerHost;
  readonly #dependencies = new DependencyStore();
  readonly #runners = new Map<string, TaskRunner>();
  /** Tasks whose controller cannot be created, until they are assigned again. */
  readonly #unresolved = new Set<string>();
  readonly #logs: LogSubscriptions;
  readonly #calls: Responder<ControllerCalls>;
  readonly #statuses = new Map<string, TaskStatus>();
  #removed: string[] = [];
  #sending: Promise<void> | undefined;
  #isDiskFull = false;

  constructor(options: TaskHostOptions) {
    this.#options = options;
    this.#host = {
      clock: options.clock,
      log: options.log,
      report: (taskId, status) => {
        this.#statuses.set(taskId, status);
        this.#wakeSender();
      },
      open: (task) => void options.lane.send({ t: 'open', tasks: [task] }),
      forget: (taskId) => this.#forget(taskId),
      isDiskFull: () => this.#isDiskFull,
      beforeRemoval: options.beforeRemoval,
      mayResume: (taskId) => this.#mayResume(taskId),
    };
    this.#logs = new LogSubscriptions(options.nodeId, (message) => void options.lane.send(message));
    this.#calls = new Responder<ControllerCalls>(
      options.lane,
      {
        access: accessHandler((call) => {
          const runner = this.#runners.get(call.start.taskId);
          if (runner === undefined)
            throw new Error(`task ${call.start.taskId} is not on this node`);
          return runner.controller.access(call);
        }),
        pull: (request, { signal }) =>
          options.executor.pull?.(PullImageRequest.decode(request), signal) ?? '',
        diskFull: async (isFull) => {
          this.#isDiskFull = isFull;
          if (isFull) await Promise.all(this.#runners.values().map((each) => each.yieldDisk()));
        },
        fence: (list) => {
          assert(options.fences, 'fences require the docker executor');
          options.fences.set(list);
          return options.fences.enforce();
        },
        // Measuring a volume cannot be aborted, and must not delay `close`.
        volumes: (request, { signal }) =>
          new Promise((resolve, reject) => {
            signal.addEventListener('abort', () => reject(signal.reason));
            Promise.resolve(options.volumes?.(request) ?? NO_STORAGE).then(resolve, reject);
          }),
      },
      { failureOf: messageOnly },
    );
  }

  /** How many tasks have a controller. */
  get size(): number {
    return this.#runners.size;
  }

  /** Sends the executor's description of the host. Call it before the first message. */
  async open(): Promise<void> {
    await this.#describe();
  }

  handle(messages: readonly ToTasks[]): void {
    for (const message of messages) this.#take(message);
  }

  /** Call when a task's container is first seen running. */
  launched(taskId: string): void {
    void this.#runners.get(taskId)?.launched();
  }

  /** Releases all resources. Tasks keep running. */
  async close(): Promise<void> {
    this.#logs.closeAll();
    for (const runner of this.#runners.values()) runner.close();
    await this.#calls.abortAll(controllerStopped());
    await this.#sending;
    await this.#options.executor.close();
  }

  #take(message: ToTasks): void {
    switch (message.t) {
      case 'assign':
        for (const bytes of message.tasks) this.#assign(Task.decode(bytes));
        break;
      case 'remove':
        for (const id of message.ids) this.#remove(id);
        break;
      case 'secrets':
        for (const id of message.drop) this.#dependencies.dropSecret(id);
        for (const bytes of message.put) {
          this.#dependencies.putSecret(Secret.decode(bytes));
          freeBuffer(bytes);
        }
        break;
      case 'configs':
        for (const id of message.drop) this.#dependencies.dropConfig(id);
        for (const bytes of message.put) this.#dependencies.putConfig(Config.decode(bytes));
        break;
      case 'forgetDependencies':
        this.#dependencies.clear();
        this.#dependencies.setPending(true);
        break;
      case 'dependenciesComplete':
        this.#dependencies.setPending(false);
        break;
      case 'fences':
        this.#options.fences?.set(message.list);
        break;
      case 'settle':
        void this.#settle();
        break;
      case 'describe':
        void this.#describe();
        break;
      case 'logs':
        this.#logs.open(message.subscription, message.message, this.#runners.values());
        break;
      case 'call':
        this.#calls.receive(message);
        break;
      case 'logCredit':
        this.#logs.credit(message.subscription, message.bytes);
        break;
      case 'logsClose':
        this.#logs.close(message.subscription);
        break;
      case 'reply':
        // The thread's entry handles it.
        break;
    }
  }

  #assign(stored: Task): void {
    // The agent stores the same, but it starts after this thread (TSK60).
    const task =
      this.#options.isRemoved === true ? { ...stored, desiredState: TaskState.SHUTDOWN } : stored;
    const runner = this.#runners.get(task.id);
    if (runner === undefined) {
      this.#adopt(task);
      return;
    }
    const digest = taskDigest(task);
    if (runner.accepts(digest, task.desiredState)) runner.assign(task, digest);
  }

  /** Creates the runner of a new task, or of one that a crashed thread left. */
  #adopt(task: Task): void {
    const controller = this.#resolve(task);
    if (controller === undefined) return;
    const machine = new TaskMachine({
      status: task.status,
      desired: task.desiredState,
      digest: taskDigest(task),
    });
    const runner = new TaskRunner(this.#host, task, controller, machine);
    this.#runners.set(task.id, runner);
    runner.begin();
    this.#logs.taskAdded(runner);
  }

  #resolve(task: Task): Controller | undefined {
    try {
      const controller = this.#options.executor.controller(task, this.#dependencies.viewFor(task));
      this.#unresolved.delete(task.id);
      return controller;
    } catch (error) {
      const text = error instanceof Error ? error.message : String(error);
      const status = unresolved(task.status, text, this.#options.clock.nowMs());
      this.#unresolved.add(task.id);
      if (status !== task.status) this.#host.report(task.id, status);
      return undefined;
    }
  }

  async #mayResume(taskId: string): Promise<boolean> {
    const decision = await this.#options.askToResume?.(taskId);
    if (decision?.resumes !== true) return false;
    for (const bytes of decision.configs) this.#dependencies.putSavedConfig(Config.decode(bytes));
    return true;
  }

  #remove(taskId: string): void {
    const runner = this.#runners.get(taskId);
    if (runner === undefined) void this.#discard(taskId).then(() => this.#forget(taskId));
    else runner.remove();
  }

  #forget(taskId: string): void {
    this.#runners.delete(taskId);
    this.#unresolved.delete(taskId);
    this.#statuses.delete(taskId);
    this.#removed.push(taskId);
    this.#wakeSender();
  }

  /** Removes the leftovers of unassigned tasks that hash to this thread. */
  async #settle(): Promise<void> {
    const { executor, index, threads, log, clock } = this.#options;
    try {
      const leftovers = await executor.leftovers();
      const unassigned = leftovers.filter(
        (id) =>
          threadOf(id, threads) === index && !this.#runners.has(id) && !this.#unresolved.has(id),
      );
      await Promise.all(unassigned.map((id) => this.#discard(id)));
    } catch (error) {
      // The node reports an engine that is down once; this would repeat it for the whole outage.
      if (!(error instanceof TemporaryError)) {
        log.warn({ error: String(error) }, 'cannot list the leftovers of unknown tasks');
      }
      clock.agenda.at(clock.nowMs() + SETTLE_AGAIN_MS, () => void this.#settle());
    }
  }

  async #discard(taskId: string): Promise<void> {
    const { executor, clock } = this.#options;
    try {
      await executor.discard(taskId);
    } catch (error) {
      if (error instanceof TemporaryError) {
        await new Promise<void>((resolve) => {
          clock.agenda.at(clock.nowMs() + RETRY_AFTER_MS, resolve);
        });
        if (!this.#runners.has(taskId)) await this.#discard(taskId);
        return;
      }
      const fields = { taskId, error: String(error) };
      this.#options.log.warn(fields, 'cannot remove the leftovers of an unknown task');
    }
  }

  async #describe(): Promise<void> {
    const { executor, lane } = this.#options;
    let description: Uint8Array = new Uint8Array(0);
    let failure = '';
    try {
      description = NodeDescription.encode(await executor.describe());
    } catch (error) {
      failure = error instanceof Error ? error.message : String(error);
    }
    lane.send({ t: 'described', description, error: failure });
  }

  #wakeSender(): void {
    this.#sending ??= this.#sendAll();
  }

  /** Sends the pending statuses, and those that accumulate while the lane is full. */
  async #sendAll(): Promise<void> {
    await Promise.resolve();
    const { lane } = this.#options;
    while (this.#statuses.size > 0 || this.#removed.length > 0) {
      if (lane.full) await lane.ready();
      this.#sendBatch();
    }
    this.#sending = undefined;
  }

  #sendBatch(): void {
    const { lane } = this.#options;
    const ids: string[] = [];
    const statuses: Uint8Array[] = [];
    for (const [id, status] of this.#statuses) {
      if (ids.length === BATCH) break;
      ids.push(id);
      statuses.push(TaskStatus.encode(status));
      this.#statuses.delete(id);
    }
    if (ids.length > 0) lane.send({ t: 'statuses', ids, statuses });
    const removed = this.#removed;
    this.#removed = [];
    if (removed.length > 0) lane.send({ t: 'removed', ids: removed });
  }
}
