/**
 * Runs one task as a child process. Its state is stored in the task's directory, so that a worker can adopt the
 * process after a crash, and never starts it twice.
 */
import type { ChildProcess } from 'node:child_process';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { after } from '../../../../shared/kit/after.ts';
import type { TaskAddress } from '../../../../shared/lanes/edge.ts';
import type { LocalPort } from '../../../../shared/lanes/mesh.ts';
import { portOptionsOf } from '../../../../shared/model/networks/port-options.ts';
import type { AccessCall, AccessOutput } from '../../../../shared/model/tasks/task-access.ts';
import type { PayloadSources } from '../../../../shared/model/tasks/templates.ts';
import { durationMs } from '../../../../shared/model/time.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  type ContainerStatus,
  PortConfigPublishMode,
  type PortStatus,
} from '../../../../shared/wire/gen/types.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import {
  CancelledError,
  CompletedEarly,
  ExitError,
  FatalError,
  TemporaryError,
  InterruptedError,
} from '../../../../shared/host/tasks/errors.ts';
import type { ExecutorLog, LogOptions, LogRecord } from '../../../../shared/host/tasks/output.ts';
import type { Controller, ExecutorNode } from '../executor.ts';
import { ingressPorts } from '../../../../shared/host/tasks/ingress-ports.ts';
import { filesOf, type TaskFile, type TaskFiles } from '../task-files.ts';
import { processAccess } from './access.ts';
import type { ControlGroups, Limits } from './control-groups.ts';
import { checkOf, Health, withDefaults } from '../health.ts';
import {
  identify,
  processesWith,
  stateOf,
  type ProcessIdentity,
} from '../../../../shared/host/tasks/process-identity.ts';
import { Journal } from '../../../../shared/host/tasks/process-journal.ts';
import { launch, taskMark, type Launch } from './launch.ts';
import { Output } from './output.ts';
import { readPorts, type TaskPorts } from './ports.ts';
import { PortWatch } from './port-watch.ts';
import { probe } from './probe.ts';
import { readRecord, writeRecord } from '../../../../shared/host/tasks/process-record.ts';
import { signal, stopSignal } from './signals.ts';
import { resolveUser } from './users.ts';
import type { Ending, ProcessWatcher } from './watcher.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';

/** What all processes of one executor share. */
export type ProcessParts = {
  readonly node: ExecutorNode;
  /** Holds a directory for each task. */
  readonly directory: string;
  readonly groups: ControlGroups;
  readonly files: TaskFiles;
  readonly watcher: ProcessWatcher;
  readonly ports: TaskPorts;
  readonly log: ExecutorLog;
};

const GRACE_MS = 10_000;
/** Retries for killing a task's remaining processes. */
const KILL_TRIES = 50;
const KILL_PAUSE_MS = 20;

type Live = { readonly pid: number; readonly ended: Promise<Ending> };

export class ProcessController implements Controller {
  readonly #parts: ProcessParts;
  readonly #task: Task;
  readonly #spec: ContainerSpec;
  readonly #sources: PayloadSources;
  readonly #directory: string;
  readonly #journal: Journal;
  readonly #output: Output;
  readonly #portWatch = new PortWatch(() => readPorts(this.#directory));
  #child: ChildProcess | undefined;
  #live: Live | undefined;
  #health: Health | undefined;
  /** The host has rebooted, and this controller has not launched the task since. */
  #wasRebooted: boolean;

  constructor(parts: ProcessParts, task: Task, sources: PayloadSources) {
    this.#parts = parts;
    this.#task = task;
    this.#wasRebooted = parts.node.rebootedTaskIds?.has(task.id) ?? false;
    this.#spec = sources.spec;
    this.#sources = sources;
    this.#directory = join(parts.directory, task.id);
    this.#journal = new Journal(this.#directory);
    this.#output = new Output(this.#directory, this.#journal);
  }

  update(): Promise<void> {
    return Promise.resolve();
  }

  async prepare(): Promise<void> {
    if (readRecord(this.#directory) !== undefined) return;
    const { groups, log } = this.#parts;
    resolveUser(this.#spec.user);
    const files = filesOf(this.#spec, this.#sources);
    mkdirSync(this.#directory, { recursive: true, mode: 0o711 });
    this.#writeFiles(files);
    await this.#parts.ports.assign(this.#task, this.#directory);
    const missing = groups.missing(this.#limits());
    if (missing.length > 0) {
      log.warn(
        { taskId: this.#task.id, missing },
        "this host cannot enforce the task's resource limits",
      );
    }
    writeRecord(this.#directory, { state: 'prepared' });
  }

  async start(cancellation: Cancellation): Promise<void> {
    const record = readRecord(this.#directory);
    if (record?.state !== 'prepared') this.#failIfRebooted();
    if (record === undefined) throw new FatalError('process: the task was not prepared');
    const wasLaunched = record.state === 'started' || record.state === 'ended';
    if (this.#adopt() === undefined && !wasLaunched) await this.#launch();
    if (checkOf(this.#spec.healthcheck?.test) === undefined) return;
    const health = this.#watchHealth();
    if (health !== undefined && this.#live !== undefined) {
      await cancellable(Promise.race([this.#live.ended, health.known]), cancellation);
      await this.#failIfUnhealthy(health, cancellation);
    }
    if (readRecord(this.#directory)?.state !== 'ended') return;
    this.#failUnlessExitedWell();
    throw new CompletedEarly();
  }

  async resume(cancellation: Cancellation): Promise<void> {
    await this.prepare();
    await this.#launch();
    await this.start(cancellation);
  }

  #failIfRebooted(): void {
    if (!this.#wasRebooted) return;
    const record = readRecord(this.#directory);
    if (record?.state === 'ended' && record.exitCode !== undefined) return;
    // An earlier worker may have started it again.
    const runs = record?.state === 'started' ? stateOf(record.identity) : this.#adopt();
    if (runs === undefined) throw new InterruptedError('hostRestart');
    this.#wasRebooted = false;
  }

  async wait(cancellation: Cancellation): Promise<void> {
    this.#failIfRebooted();
    const live = this.#adopt();
    const health = this.#watchHealth();
    if (live !== undefined) {
      const { ended } = live;
      const news = this.#portWatch.news(ended, cancellation);
      await cancellable(
        Promise.race([ended, news, ...(health === undefined ? [] : [health.lost])]),
        cancellation,
      );
      if (health !== undefined) await this.#failIfUnhealthy(health, cancellation);
    }
    this.#failUnlessExitedWell();
  }

  #failUnlessExitedWell(): void {
    const record = readRecord(this.#directory);
    const exitCode = record?.state === 'ended' ? record.exitCode : undefined;
    if (exitCode === undefined) {
      throw new FatalError(
        'process: exit status lost: the task exited while the worker was not running',
      );
    }
    const reason = this.#parts.groups.ranOutOfMemory(this.#task.id) ? CAUSE_WORDS.outOfMemory : '';
    if (exitCode !== 0) throw new ExitError(exitCode, reason);
  }

  async shutdown(cancellation: Cancellation): Promise<void> {
    await this.#stop(cancellation);
  }

  async terminate(): Promise<void> {
    const live = this.#adopt();
    if (live === undefined) return;
    signal(-live.pid, 'SIGKILL');
    await live.ended;
  }

  async remove(): Promise<void> {
    await this.#stop();
    this.#parts.ports.release(readPorts(this.#directory));
    await clearAway(this.#parts, this.#task.id);
    this.#output.stop();
    this.#journal.finish();
  }

  close(): void {
    this.#health?.stop();
    this.#output.stop();
    this.#journal.finish();
    this.#child?.unref();
  }

  logs(options: LogOptions, aborted: AbortSignal): AsyncIterable<LogRecord> {
    if (this.#adopt() !== undefined) this.#output.takeNow();
    return this.#journal.read(options, aborted);
  }

  async *access(call: AccessCall): AccessOutput {
    if (readRecord(this.#directory)?.state !== 'started')
      throw new Error("the task's process is not running");
    const { groups, log } = this.#parts;
    const { id } = this.#task;
    const limit = (pid: number): void => {
      try {
        groups.add(id, pid);
      } catch (error) {
        log.warn({ taskId: id, error: String(error) }, 'cannot add a command to its cgroup');
      }
    };
    yield* processAccess({ ...this.#launchContext(readPorts(this.#directory)), limit }, call);
  }

  containerStatus(): Promise<ContainerStatus | undefined> {
    const record = readRecord(this.#directory);
    const containerId = this.#task.id;
    if (record?.state === 'started') {
      return Promise.resolve({ containerId, pid: record.identity.pid, exitCode: 0 });
    }
    if (record?.state !== 'ended') return Promise.resolve(undefined);
    return Promise.resolve({ containerId, pid: record.pid, exitCode: record.exitCode ?? 0 });
  }

  /** The process binds its ports itself, on the host. */
  portStatus(): Promise<PortStatus | undefined> {
    const ports = (this.#task.endpoint?.ports ?? [])
      .filter((port) => port.publishMode === PortConfigPublishMode.HOST)
      .map((port) => ({ ...port, publishedPort: port.publishedPort || port.targetPort }));
    return Promise.resolve(ports.length === 0 ? undefined : { ports });
  }

  async localPorts(): Promise<readonly LocalPort[]> {
    const given = await this.#parts.ports.assign(this.#task, this.#directory);
    return ingressPorts(this.#task).flatMap((config) => {
      const { targetPort: target, publishedPort: published, protocol } = config;
      const options = portOptionsOf(this.#task.serviceAnnotations.labels, config);
      return given
        .filter((port) => port.target === target)
        .map(({ host, port }) => ({ target, protocol, host, port, published, options }));
    });
  }

  /** A port that a route adds after the start has no mapping, so the process must listen on that exact number. */
  address(): Promise<TaskAddress> {
    const mapped = readPorts(this.#directory).map(({ target, host, port }) => ({
      target,
      host: host === '0.0.0.0' ? '127.0.0.1' : host,
      port,
    }));
    return Promise.resolve({ host: '127.0.0.1', mapped });
  }

  /** Returns the task's process, adopting one from an earlier worker. Records an exit that was not observed. */
  #adopt(): Live | undefined {
    if (this.#live !== undefined) return this.#live;
    const identity = this.#known();
    if (identity === undefined) {
      // An exited process may have left unread output.
      if (readRecord(this.#directory)?.state === 'ended') this.#output.finish();
      return undefined;
    }
    const ended = this.#parts.watcher
      .ended(identity)
      .then((ending) => this.#ended(ending, identity.pid));
    this.#live = { pid: identity.pid, ended };
    this.#output.collect();
    return this.#live;
  }

  /** The recorded process, if it is still running. */
  #known(): ProcessIdentity | undefined {
    const record = readRecord(this.#directory);
    if (record?.state === 'started') {
      const state = stateOf(record.identity);
      if (state?.is === 'running') return record.identity;
      this.#ended({ exitCode: state?.exitCode }, record.identity.pid);
      return undefined;
    }
    if (record?.state !== 'starting') return undefined;
    const [pid] = processesWith(taskMark(this.#task.id));
    const identity = pid === undefined ? undefined : identify(pid);
    if (identity !== undefined) writeRecord(this.#directory, { state: 'started', identity });
    return identity;
  }

  async #launch(): Promise<void> {
    const { groups } = this.#parts;
    const { id } = this.#task;
    // A reboot empties the tmpfs.
    this.#writeFiles(filesOf(this.#spec, this.#sources));
    groups.create(id, this.#limits());
    writeRecord(this.#directory, { state: 'starting' });
    const ports = await this.#parts.ports.assign(this.#task, this.#directory);
    const child = await launch({ ...this.#launchContext(ports), output: this.#output });
    const pid = child.pid ?? 0;
    // A child stays in /proc until it is reaped, which the event loop does later.
    const identity = identify(pid);
    if (identity === undefined)
      throw new FatalError(`process ${pid} disappeared immediately after it started`);
    this.#join(pid);
    writeRecord(this.#directory, { state: 'started', identity });
    const ended = new Promise<Ending>((resolve) => {
      child.once('exit', (code, name) => {
        resolve(
          this.#ended(
            { exitCode: code ?? 128 + (name === null ? 0 : constants.signals[name]) },
            pid,
          ),
        );
      });
    });
    this.#wasRebooted = false;
    this.#child = child;
    this.#live = { pid, ended };
    this.#output.collect();
  }

  #launchContext(ports: Launch['ports']): Omit<Launch, 'output'> {
    const { node, files } = this.#parts;
    return {
      task: this.#task,
      spec: this.#spec,
      user: resolveUser(this.#spec.user),
      hostname: node.hostname,
      directory: this.#directory,
      filesDirectory: files.directoryOf(this.#task.id),
      ports,
    };
  }

  /** Moves the process into the task's cgroup, and then any children that it has already forked. */
  #join(pid: number): void {
    const { groups, log } = this.#parts;
    const { id } = this.#task;
    try {
      groups.add(id, pid);
      // A score below the node's needs the node's privileges, which the task's user may lack.
      const adjustment = this.#spec.oomScoreAdj;
      if (adjustment !== 0) writeFileSync(`/proc/${pid}/oom_score_adj`, String(adjustment));
      for (const member of processesWith(taskMark(id))) groups.add(id, member);
    } catch (error) {
      log.warn({ taskId: id, error: String(error) }, 'cannot add a process to its cgroup');
    }
  }

  /** Records the exit, and kills the task's remaining processes. */
  #ended(ending: Ending, pid: number): Ending {
    const record = readRecord(this.#directory);
    const known = record?.state === 'ended' ? record.exitCode : undefined;
    const exitCode = ending.exitCode ?? known;
    writeRecord(this.#directory, { state: 'ended', pid, exitCode });
    this.#health?.stop();
    killAll(this.#parts, this.#task.id);
    this.#output.finish();
    return { exitCode };
  }

  /** Starts the health check of a running task, if its spec has one and it is no job. */
  #watchHealth(): Health | undefined {
    if (this.#task.jobIteration !== undefined) return undefined;
    const { healthcheck } = this.#spec;
    const command = checkOf(healthcheck?.test);
    if (healthcheck === undefined || command === undefined || this.#live === undefined)
      return undefined;
    const { groups, log } = this.#parts;
    const { id } = this.#task;
    const limit = (pid: number): void => {
      try {
        groups.add(id, pid);
      } catch (error) {
        const text = 'cannot add a health check to its cgroup';
        log.warn({ taskId: id, error: String(error) }, text);
      }
    };
    const times = withDefaults({
      intervalMs: durationMs(healthcheck.interval),
      timeoutMs: durationMs(healthcheck.timeout),
      startPeriodMs: durationMs(healthcheck.startPeriod),
      startIntervalMs: durationMs(healthcheck.startInterval),
      retries: healthcheck.retries,
    });
    this.#health ??= new Health(times, (timeoutMs) =>
      probe(this.#launchContext(readPorts(this.#directory)), command, { timeoutMs, limit }),
    );
    return this.#health;
  }

  async #failIfUnhealthy(health: Health, cancellation: Cancellation): Promise<void> {
    const why = health.failure;
    if (why === undefined || readRecord(this.#directory)?.state === 'ended') return;
    await this.#stop(cancellation);
    throw new FatalError(`${CAUSE_WORDS.unhealthyProcess}: ${why}`);
  }

  async #stop(cancellation?: Cancellation): Promise<void> {
    const live = this.#adopt();
    if (live === undefined) return;
    signal(-live.pid, stopSignal(this.#spec.stopSignal));
    const graceMs = durationMs(this.#spec.stopGracePeriod, GRACE_MS);
    const cancelKill = after(graceMs, () => signal(-live.pid, 'SIGKILL'));
    try {
      await (cancellation === undefined ? live.ended : cancellable(live.ended, cancellation));
    } finally {
      cancelKill();
    }
  }

  #writeFiles(files: readonly TaskFile[]): void {
    const user = resolveUser(this.#spec.user);
    const store = this.#parts.files;
    store.write(this.#task.id, files, ({ kind, target }) =>
      join(kind === 'secret' ? 'secrets' : 'configs', target),
    );
    if (files.length > 0) store.give(this.#task.id, user);
  }

  #limits(): Limits {
    const limits = this.#task.spec.resources?.limits;
    return {
      memoryBytes: limits?.memoryBytes ?? 0,
      nanoCpus: limits?.nanoCpus ?? 0,
      processes: Math.max(0, this.#spec.pidsLimit),
    };
  }
}

/** Kills every process of a task. Returns whether there was one. */
function killAll(parts: ProcessParts, taskId: string): boolean {
  const pids = new Set([...parts.groups.members(taskId), ...processesWith(taskMark(taskId))]);
  for (const pid of pids) signal(pid, 'SIGKILL');
  return pids.size > 0;
}

/** Removes a task's processes, cgroup, secrets and directory. */
export async function clearAway(parts: ProcessParts, taskId: string): Promise<void> {
  for (let tries = 0; killAll(parts, taskId) || !parts.groups.remove(taskId); tries += 1) {
    if (tries === KILL_TRIES)
      throw new TemporaryError(`the processes of task ${taskId} did not exit`);
    await sleep(KILL_PAUSE_MS);
  }
  parts.files.wipe(taskId);
  const directory = join(parts.directory, taskId);
  if (existsSync(directory)) rmSync(directory, { recursive: true, force: true });
}

async function cancellable(ended: Promise<unknown>, cancellation: Cancellation): Promise<void> {
  const cancelled = new Promise<never>((_, reject) => {
    cancellation.onCancel(() => reject(new CancelledError()));
  });
  await Promise.race([ended, cancelled]);
}
