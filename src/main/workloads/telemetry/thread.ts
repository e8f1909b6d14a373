/**
 * The main side of the telemetry thread. It needs no agent: its owner supplies the tasks. The thread starts with
 * the first task or request, or at once if it has run before and left logs or a usage history.
 */
import { existsSync } from 'node:fs';
import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeFileAtomic } from '../../../shared/host/files.ts';
import { Caller, threadStopped } from '../../../shared/lanes/calls.ts';
import { RequestBacklog, type RequestBatch } from '../../../shared/lanes/request-batches.ts';
import type {
  FromTelemetry,
  RecordedTask,
  RequestTotals,
  TelemetryCalls,
  TelemetryThreadData,
  ToTelemetry,
} from '../../../shared/lanes/telemetry.ts';
import { isValidKeep, LOG_STORE } from '../../../shared/model/monitoring/log-store.ts';
import type { Log } from '../../log.ts';
import { workerEntry } from '../../base/threads/entry.ts';
import type { Outlet } from '../../base/threads/thread-options.ts';
import { ThreadPool } from '../../base/threads/thread-pool.ts';
import { Disks } from './disks.ts';
import { RecentLoss } from './recent-loss.ts';

/** The longest that reading a log to its end delays the removal of a task. */
const DRAIN_MS = 10_000;
/** A container can log faster than its log is read. After this time the reader skips to the last lines. */
const HURRY_MS = 5000;

export type TelemetryOptions = {
  /** The log store is `logs` and `requests` in it, the retention time `log-keep`, and the usage history `usage`. */
  readonly directory: string;
  /** A secret of the node, from which the store's key is derived. */
  readonly key: Uint8Array;
  /** 0 turns the log store off, and deletes it. */
  readonly logStoreBytes: number;
  readonly engineSocket: string | undefined;
  readonly onOomKills?: (taskId: string, count: number) => void;
  readonly log: Log;
};

type Known = {
  readonly task: RecordedTask;
  /** The thread does not get the task yet. */
  readonly isHeld: boolean;
  readonly drained: PromiseWithResolvers<void>;
};

export class Telemetry {
  readonly disks: Disks;
  readonly logLoss = new RecentLoss();
  /** A call starts the thread if necessary. */
  readonly calls = new Caller<TelemetryCalls>(
    {
      send: (message) => {
        if (this.#pool === undefined) this.#startThread();
        return this.send(message);
      },
    },
    () => threadStopped('telemetry'),
  );
  readonly #options: TelemetryOptions;
  readonly #logDirectory: string;
  readonly #requestDirectory: string;
  readonly #requests = new RequestBacklog(
    (batch) => this.#pool?.lane(0)?.full === false && this.send(batch),
  );
  readonly #keepFile: string;
  readonly #usageFile: string;
  readonly #tasks = new Map<string, Known>();
  #pool: ThreadPool<ToTelemetry, FromTelemetry> | undefined;
  #keepMs: number = LOG_STORE.keepMsDefault;
  #keepSaved: Promise<void> = Promise.resolve();
  #isStopped = false;

  constructor(options: TelemetryOptions) {
    this.#options = options;
    this.#logDirectory = join(options.directory, 'logs');
    this.#requestDirectory = join(options.directory, 'requests');
    this.#keepFile = join(options.directory, 'log-keep');
    this.#usageFile = join(options.directory, 'usage');
    this.disks = new Disks(options);
  }

  get hasLogStore(): boolean {
    return this.#options.logStoreBytes > 0;
  }

  get isStarted(): boolean {
    return this.#pool !== undefined;
  }

  async start(): Promise<void> {
    const stores = [this.#logDirectory, this.#requestDirectory];
    for (const path of this.hasLogStore ? [] : stores)
      await rm(path, { recursive: true, force: true });
    const keepMs = existsSync(this.#keepFile) ? Number(await readFile(this.#keepFile, 'utf8')) : 0;
    if (isValidKeep(keepMs)) this.#keepMs = keepMs;
    if ([...stores, this.#usageFile].some((path) => existsSync(path))) this.#startThread();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#requests.stop();
    await this.#pool?.stop();
    for (const { drained } of this.#tasks.values()) drained.resolve();
    await this.#keepSaved;
  }

  task(taskId: string): RecordedTask | undefined {
    return this.#tasks.get(taskId)?.task;
  }

  /** A task is about to start. Nothing of it is read before `put` or `drain`. */
  hold(task: RecordedTask): void {
    this.#tasks.getOrInsert(task.taskId, { task, isHeld: true, drained: Promise.withResolvers() });
  }

  /** A task is starting, or has changed. */
  put(task: RecordedTask): void {
    const drained = this.#tasks.get(task.taskId)?.drained ?? Promise.withResolvers();
    this.#tasks.set(task.taskId, { task, isHeld: false, drained });
    if (this.#pool !== undefined) this.send({ t: 'task', task });
    else this.#startThread();
  }

  /** The task has stopped. Resolves when its log was read to the end, or that takes too long. */
  async drain(taskId: string): Promise<void> {
    const known = this.#tasks.get(taskId);
    if (known === undefined || this.#isStopped) return;
    this.put({ ...known.task, hasEnded: true });
    if (!this.hasLogStore || !known.task.storesLogs) return;
    const timer = setTimeout(() => {
      this.#options.log.warn({ taskId }, "cannot store the end of a task's log in time");
      known.drained.resolve();
    }, DRAIN_MS);
    const canSkip = known.task.place.kind === 'container';
    const hurry = setTimeout(() => canSkip && this.send({ t: 'hurry', taskId }), HURRY_MS);
    await known.drained.promise;
    clearTimeout(hurry);
    clearTimeout(timer);
  }

  /** Call when the task has been removed from the node. */
  remove(taskId: string): void {
    this.#tasks.get(taskId)?.drained.resolve();
    if (this.#tasks.delete(taskId)) this.send({ t: 'removed', taskId });
  }

  logRequests(batch: RequestBatch): void {
    if (!this.hasLogStore || this.#isStopped) return;
    if (this.#pool === undefined) this.#startThread();
    this.#requests.add(batch);
  }

  countRequests(added: readonly RequestTotals[]): void {
    if (this.#pool === undefined) this.#startThread();
    this.send({ t: 'counted', added });
  }

  /** Sets how long logs are kept, also after a restart. */
  setKeep(keepMs: number): Promise<void> {
    if (keepMs === this.#keepMs) return this.#keepSaved;
    this.#keepMs = keepMs;
    this.send({ t: 'keep', keepMs });
    return (this.#keepSaved = this.#keepSaved.then(() => this.#saveKeep(keepMs)));
  }

  /** Returns false while there is no thread. */
  send(message: ToTelemetry): boolean {
    return this.#pool?.lane(0)?.send(message) ?? false;
  }

  /** Terminates the thread as a crash would: for tests. */
  async kill(): Promise<void> {
    await this.#pool?.kill(0);
  }

  #startThread(): void {
    if (this.#isStopped) return;
    const { engineSocket, key, logStoreBytes: bytesMax, log } = this.#options;
    const logStore = {
      directory: this.#logDirectory,
      requestDirectory: this.#requestDirectory,
      key,
      bytesMax,
    };
    const data: TelemetryThreadData = {
      engineSocket,
      usageFile: this.#usageFile,
      logStore: this.hasLogStore ? logStore : undefined,
    };
    this.#pool = new ThreadPool({
      // The thread's label in metrics, which dashboards depend on.
      name: 'records',
      entry: workerEntry('telemetry'),
      threads: 1,
      log,
      data,
      onStart: (lane) => this.#feed(lane),
      onMessages: (messages) => messages.forEach((message) => this.#handle(message)),
      onEnd: () => this.calls.failAll(),
    });
    this.#pool.start().catch((error: unknown) => {
      log.error({ error }, 'cannot start the telemetry thread; retrying with the next task');
      this.#pool = undefined;
    });
  }

  #feed(lane: Outlet<ToTelemetry>): void {
    lane.send({ t: 'keep', keepMs: this.#keepMs });
    for (const { task, isHeld } of this.#tasks.values())
      if (!isHeld) lane.send({ t: 'task', task });
  }

  #handle(message: FromTelemetry): void {
    if (message.t === 'reply') this.calls.receive(message);
    else if (message.t === 'lost') this.logLoss.note(message);
    else if (message.t === 'oomKills') this.#options.onOomKills?.(message.taskId, message.count);
    else this.#tasks.get(message.taskId)?.drained.resolve();
  }

  async #saveKeep(keepMs: number): Promise<void> {
    try {
      await mkdir(this.#options.directory, { recursive: true, mode: 0o700 });
      await writeFileAtomic(this.#keepFile, String(keepMs));
    } catch (error) {
      this.#options.log.warn({ error }, 'cannot save the retention time of task logs');
    }
  }
}
