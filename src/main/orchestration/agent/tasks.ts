/**
 * The main side of the controller threads. It distributes a node's tasks among them by ID, collects their statuses,
 * and gives a crashed thread's tasks to its replacement, which adopts the running ones.
 *
 * No task is kept here. A new thread's state is read from the owner's `TaskSource`, so the owner must store a change
 * before it passes it on. A crash then loses nothing, and sending a change twice is harmless.
 */
import { whyOf } from '../../../shared/kit/why.ts';
import assert from 'node:assert/strict';
import { controllerStopped } from '../../../shared/lanes/access.ts';
import { Caller, type Handlers, messageOnly, Responder } from '../../../shared/lanes/calls.ts';
import type { OpenTask } from '../../../shared/lanes/mesh.ts';
import type { RunningContainer } from '../../../shared/lanes/telemetry.ts';
import {
  type ApiSocketMode,
  NO_MANAGER,
  type SocketOffer,
} from '../../../shared/model/tasks/docker-socket.ts';
import type { Bridge, NamedTask } from '../../../shared/model/networks/named-tasks.ts';
import {
  threadOf,
  type ControllerCalls,
  type ExecutorChoice,
  type FromTasks,
  type NodeCalls,
  type ResumeDecision,
  type TaskThreadData,
  type ToTasks,
} from '../../../shared/lanes/tasks.ts';
import { SubscriptionMessage } from '../../../shared/wire/gen/logbroker.ts';
import { Config, Secret } from '../../../shared/wire/gen/objects.ts';
import { PullImageRequest } from '../../../shared/wire/gen/registries.ts';
import { NodeDescription, TaskStatus } from '../../../shared/wire/gen/types.ts';
import { threadAccess } from '../../workloads/exec/thread.ts';
import type { Log } from '../../log.ts';
import { ThreadPool } from '../../base/threads/thread-pool.ts';
import type {
  OpenThreads,
  Outlet,
  ThreadIdentity,
  Threads,
} from '../../base/threads/thread-options.ts';
import { workerEntry } from '../../base/threads/entry.ts';
import { ThreadFences } from '../../workloads/volumes/leases/thread-fences.ts';
import { ThreadVolumes } from '../../workloads/volumes/worker/thread-volumes.ts';
import { endingAmong } from './ending-tasks.ts';
import { TaskLogs } from './task-logs.ts';

/** All secrets are sent at once, and the sent files of one stack can take 16 MiB. */
const OVERRUN_BYTES = 2 ** 31;

/** One secret in each message, so that the lane needs no large buffers. */
function* secretMessages(put: readonly Secret[], drop: readonly string[]): Iterable<ToTasks> {
  for (const secret of put) yield { t: 'secrets', put: [Secret.encode(secret)], drop: [] };
  if (drop.length > 0) yield { t: 'secrets', put: [], drop };
}

/** A task of this node: `bytes` is a `docker.swarmkit.v1.Task` that carries its newest status. */
export type StoredTask = { readonly id: string; readonly bytes: Uint8Array };

/** The owner's stored tasks and dependencies; read whenever a thread starts. */
export type TaskSource = {
  readonly tasks: () => Iterable<StoredTask>;
  readonly secrets: () => Iterable<Secret>;
  readonly configs: () => Iterable<Config>;
};

export type StatusUpdate = { readonly taskId: string; readonly status: TaskStatus };

export type TaskThreadsOptions = {
  readonly nodeId: string;
  readonly hostname: string;
  /** Engine labels of the node. */
  readonly labels?: Readonly<Record<string, string>>;
  readonly executor: ExecutorChoice;
  readonly threads?: number;
  readonly log: Log;
  /** Replaced in simulations. */
  readonly open?: OpenThreads<ToTasks, FromTasks>;
  readonly source: TaskSource;
  /**
   * Called with the newest status of each changed task. A returned promise delays further calls.
   * Statuses may repeat after a thread dies.
   */
  readonly onStatuses: (updates: readonly StatusUpdate[]) => void | Promise<void>;
  /** A task's container runs. It need not be healthy yet. */
  readonly onRunning?: (taskId: string, container: RunningContainer) => void;
  /** These tasks accept connections on published ports. */
  readonly onOpen?: (tasks: readonly OpenTask[]) => void;
  /** These tasks take part in service discovery. */
  readonly onNames?: (tasks: readonly NamedTask[]) => void;
  /** Requests DNS for the containers on a bridge; resolves with whether it is served. */
  readonly onBridge?: (bridge: Bridge) => Promise<boolean>;
  /** A task mounts the Docker socket. Never rejects. */
  readonly onSocket?: (mode: ApiSocketMode) => Promise<SocketOffer>;
  /** Opens the node's endpoint for stored images, and resolves with its `host:port`. */
  readonly onImageEndpoint?: () => Promise<string>;
  /** A task has stopped, and is removed when this resolves. Never rejects. */
  readonly beforeRemoval?: ((taskId: string) => Promise<void>) | undefined;
  /** The tasks that a reboot has ended, and whether this node starts one again. */
  readonly reboot?:
    | {
        readonly taskIds: ReadonlySet<string>;
        decide(taskId: string): Promise<ResumeDecision>;
      }
    | undefined;
  /** These tasks have been removed from the host. */
  readonly onRemoved: (ids: readonly string[]) => void | Promise<void>;
};

/** Tasks in one message to a thread. */
const BATCH = 64;

export class TaskThreads implements AsyncDisposable {
  /** The engine's volumes, through the first thread. Only the Docker executor has any. */
  readonly volumes = new ThreadVolumes((request, signal) =>
    this.#caller(0).call('volumes', request, { signal }),
  );
  readonly fences = new ThreadFences((list) =>
    Array.from({ length: this.#threads }, (_, index) => this.#caller(index).call('fence', list)),
  );
  /** Exec, copy and port forwarding. */
  readonly access = threadAccess((id) => this.#caller(threadOf(id, this.#threads)));
  readonly #options: TaskThreadsOptions;
  readonly #engine: Threads<ToTasks>;
  readonly #threads: number;
  /** By thread: the messages that wait until it has been sent its state; undefined after that. */
  readonly #waiting: (ToTasks[] | undefined)[];
  /** By thread. */
  readonly #callers: Caller<ControllerCalls>[] = [];
  readonly #responders: Responder<NodeCalls>[] = [];
  /** Removals that no thread has confirmed yet. */
  readonly #removing = new Set<string>();
  readonly #logs = new Map<number, TaskLogs>();
  #nextSubscription = 1;
  /** After a restart, the set of secrets and configs is unknown until a complete assignment. */
  #hasDependencies = false;
  #describing: PromiseWithResolvers<NodeDescription> | undefined;

  constructor(options: TaskThreadsOptions) {
    const threads = options.threads ?? 1;
    const data: TaskThreadData = {
      nodeId: options.nodeId,
      hostname: options.hostname,
      labels: Object.entries(options.labels ?? {}),
      executor: options.executor,
      asksBeforeRemoval: options.beforeRemoval !== undefined,
      rebootedTaskIds: [...(options.reboot?.taskIds ?? [])],
      threads,
    };
    this.#options = options;
    this.#threads = threads;
    this.#waiting = Array.from({ length: threads }, () => []);
    const { open = (engine) => new ThreadPool(engine) } = options;
    this.#engine = open({
      name: 'tasks',
      entry: workerEntry('tasks'),
      threads,
      log: options.log,
      limits: { overrunBytes: OVERRUN_BYTES },
      data,
      onStart: (lane, place) => void this.#feed(lane, place),
      onMessages: (messages, _lane, place) => this.#take(messages, place),
      onEnd: (place) => this.#ended(place),
    });
  }

  async start(): Promise<void> {
    await this.#engine.start();
  }

  /** Stops the threads; tasks keep running. */
  async stop(): Promise<void> {
    for (const logs of this.#logs.values()) logs.close();
    await this.#engine.stop();
    this.#describing?.reject(new Error('the controller threads were stopped'));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  /** The executor's current description of the host. It is requested again if the thread restarts. */
  describe(): Promise<NodeDescription> {
    if (this.#describing === undefined) {
      this.#describing = Promise.withResolvers();
      this.#send(0, { t: 'describe' });
    }
    return this.#describing.promise;
  }

  /** Gets an image before its task exists. Resolves with why it is missing; empty if the engine has it. */
  pull(request: PullImageRequest, signal: AbortSignal): Promise<string> {
    return this.#caller(0).call('pull', PullImageRequest.encode(request), { signal });
  }

  /** If a disk is full, it resolves when the previews have been killed. */
  async setDiskFull(isFull: boolean): Promise<void> {
    await Promise.all(
      Array.from({ length: this.#threads }, (_, at) => this.#caller(at).call('diskFull', isFull)),
    );
  }

  /** Sends new or updated tasks, which must be stored already. Resolves when there is room. */
  async assign(tasks: readonly StoredTask[]): Promise<void> {
    for (const [index, list] of this.#byThread(tasks, (task) => task.id)) {
      for (let at = 0; at < list.length; at += BATCH) {
        const bytes = list.slice(at, at + BATCH).map((task) => task.bytes);
        this.#send(index, { t: 'assign', tasks: bytes });
        await this.#engine.lane(index)?.ready();
      }
    }
  }

  /** Removes tasks, which must be deleted from the source already. `onRemoved` follows. */
  remove(ids: readonly string[]): void {
    for (const id of ids) this.#removing.add(id);
    for (const [index, list] of this.#byThread(ids, (id) => id)) {
      this.#send(index, { t: 'remove', ids: list });
    }
  }

  /** Sends changed secrets, which must be stored already, before the tasks that need them. */
  changeSecrets(put: readonly Secret[], drop: readonly string[]): void {
    for (const message of secretMessages(put, drop)) this.#sendAll(message);
  }

  changeConfigs(put: readonly Config[], drop: readonly string[]): void {
    const bytes = put.map((config) => Config.encode(config));
    this.#sendAll({ t: 'configs', put: bytes, drop });
  }

  /** Replaces the threads' secrets and configs with the source's. */
  replaceDependencies(): void {
    this.#sendAll({ t: 'forgetDependencies' });
    this.changeSecrets([...this.#options.source.secrets()], []);
    this.changeConfigs([...this.#options.source.configs()], []);
    this.#hasDependencies = true;
    this.#sendAll({ t: 'dependenciesComplete' });
  }

  /** Logs of the tasks that a subscription selects: iterate it, and `close` it to end early. */
  logs(message: SubscriptionMessage): TaskLogs {
    const subscription = this.#nextSubscription++;
    const logs = new TaskLogs({
      message,
      threads: this.#threads,
      credit: (index, bytes) => this.#send(index, { t: 'logCredit', subscription, bytes }),
      over: () => {
        this.#logs.delete(subscription);
        this.#sendAll({ t: 'logsClose', subscription });
      },
    });
    this.#logs.set(subscription, logs);
    this.#sendAll({ t: 'logs', subscription, message: SubscriptionMessage.encode(message) });
    return logs;
  }

  /** Terminates a thread as a crash would: for tests. */
  async kill(index: number): Promise<void> {
    await this.#engine.kill(index);
  }

  #byThread<T>(items: readonly T[], idOf: (item: T) => string): Map<number, T[]> {
    return Map.groupBy(items, (item) => threadOf(idOf(item), this.#threads));
  }

  #sendAll(message: ToTasks): void {
    for (let index = 0; index < this.#threads; index += 1) this.#send(index, message);
  }

  #send(index: number, message: ToTasks): boolean {
    const waiting = this.#waiting[index];
    if (waiting === undefined) return this.#engine.lane(index)?.send(message) ?? false;
    waiting.push(message);
    return true;
  }

  #caller(index: number): Caller<ControllerCalls> {
    return (this.#callers[index] ??= new Caller(
      { send: (message) => this.#send(index, message) },
      controllerStopped,
    ));
  }

  /** Sends a new thread its state, and then the messages that have waited meanwhile. */
  async #feed(lane: Outlet<ToTasks>, place: ThreadIdentity): Promise<void> {
    const { source } = this.#options;
    const { index } = place;
    this.#responders[index] = new Responder(lane, this.#handlers(), { failureOf: messageOnly });
    // Changes since the crash are in the source, so their messages are dropped, and calls fail with them.
    if (place.generation > 1) this.#caller(index).failAll();
    const waiting = place.generation === 1 ? (this.#waiting[index] ?? []) : [];
    this.#waiting[index] = waiting;
    lane.send({ t: 'forgetDependencies' });
    for (const message of secretMessages([...source.secrets()], [])) lane.send(message);
    lane.send({ t: 'configs', put: [...source.configs()].map((c) => Config.encode(c)), drop: [] });
    if (this.#hasDependencies) lane.send({ t: 'dependenciesComplete' });
    if (this.fences.list.length > 0) lane.send({ t: 'fences', list: this.fences.list });
    await this.#feedTasks(lane, index);
    if (lane.dropped) return;
    const removing = [...this.#removing].filter((id) => threadOf(id, this.#threads) === index);
    lane.send({ t: 'remove', ids: removing });
    lane.send({ t: 'settle' });
    if (place.generation > 1) this.#resume(lane, index);
    for (const message of waiting) lane.send(message);
    if (this.#waiting[index] === waiting) this.#waiting[index] = undefined;
  }

  async #feedTasks(lane: Outlet<ToTasks>, index: number): Promise<void> {
    let batch: Uint8Array[] = [];
    for (const task of this.#options.source.tasks()) {
      if (threadOf(task.id, this.#threads) !== index) continue;
      batch.push(task.bytes);
      if (batch.length < BATCH) continue;
      lane.send({ t: 'assign', tasks: batch });
      batch = [];
      if (lane.full) await lane.ready();
      if (lane.dropped) return;
    }
    if (batch.length > 0) lane.send({ t: 'assign', tasks: batch });
  }

  /** Repeats the requests that a crashed thread has not completed. */
  #resume(lane: Outlet<ToTasks>, index: number): void {
    if (this.#describing !== undefined && index === 0) lane.send({ t: 'describe' });
    // A new thread watches the engine's volumes only once it is asked for them.
    if (index === 0) this.volumes.onChange();
    for (const [subscription, logs] of this.#logs) {
      const message = logs.resumed(index);
      if (message === undefined) continue;
      lane.send({ t: 'logs', subscription, message: SubscriptionMessage.encode(message) });
    }
  }

  #ended(place: ThreadIdentity): void {
    this.#waiting[place.index] = [];
    this.#caller(place.index).failAll();
    for (const logs of this.#logs.values()) logs.threadLost(place.index);
  }

  async #take(messages: readonly FromTasks[], place: ThreadIdentity): Promise<void> {
    for (const message of messages) await this.#takeOne(message, place.index);
  }

  async #takeOne(message: FromTasks, index: number): Promise<void> {
    const { onStatuses, onRemoved } = this.#options;
    switch (message.t) {
      case 'statuses':
        await onStatuses(updatesOf(message.ids, message.statuses));
        break;
      case 'running':
        this.#options.onRunning?.(message.id, message.container);
        break;
      case 'open':
        this.#options.onOpen?.(message.tasks);
        break;
      case 'names':
        this.#options.onNames?.(message.tasks);
        break;
      case 'call':
        this.#responders[index]?.receive(message);
        break;
      case 'reply':
        this.#caller(index).receive(message);
        break;
      case 'removed':
        for (const id of message.ids) {
          this.#removing.delete(id);
          this.volumes.mounts.forget(id);
        }
        await onRemoved(message.ids);
        break;
      case 'described':
        if (index === 0) this.#described(message.description, message.error);
        break;
      case 'mounts':
        this.volumes.mounts.add(message.id, message.facts);
        break;
      case 'volumesChanged':
        this.volumes.onChange();
        break;
      case 'logBatch':
        this.#logs.get(message.subscription)?.take(index, message.batch);
        break;
      case 'logsEnd':
        this.#logs.get(message.subscription)?.threadEnded(index, message.errors);
        break;
    }
  }

  #handlers(): Handlers<NodeCalls> {
    const { source, onBridge, onSocket, onImageEndpoint, beforeRemoval, reboot } = this.#options;
    return {
      bridge: (bridge) => onBridge?.(bridge) ?? false,
      endingAmong: ({ taskIds, nextId }) => endingAmong(source.tasks(), taskIds, nextId),
      socket: (mode) => onSocket?.(mode) ?? NO_MANAGER,
      beforeRemoval: (id) => beforeRemoval?.(id),
      resume: (id) => reboot?.decide(id) ?? { resumes: false },
      imageEndpoint: () =>
        (onImageEndpoint?.() ?? Promise.reject(new Error('the node has none'))).catch(
          (cause: unknown) => {
            throw new Error(`cannot open the endpoint for stored images: ${whyOf(cause)}`, {
              cause,
            });
          },
        ),
    };
  }

  #described(description: Uint8Array, error: string): void {
    const waiting = this.#describing;
    this.#describing = undefined;
    if (error === '') waiting?.resolve(NodeDescription.decode(description));
    else waiting?.reject(new Error(error));
  }
}

function updatesOf(ids: readonly string[], statuses: readonly Uint8Array[]): StatusUpdate[] {
  return ids.map((taskId, at) => {
    const bytes = statuses[at];
    assert(bytes !== undefined, 'every task ID must have a status');
    return { taskId, status: TaskStatus.decode(bytes) };
  });
}
