/**
 * A task's container on the engine. It is named after the task, so it is found again after a crash; its labels
 * confirm that it belongs to this task.
 */
import type Docker from 'dockerode';
import { taskName, TASK_ID_LABEL } from '../../../../shared/model/names.ts';
import { OOM_KILLS } from '../../../../shared/model/nodes/oom-kills.ts';
import type { AccessCall, AccessOutput } from '../../../../shared/model/tasks/task-access.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import type { LogOptions, LogRecord } from '../../../../shared/host/tasks/output.ts';
import { containerAccess } from '../../../../shared/host/docker/access.ts';
import { call, callOptional, ignoring } from '../../../../shared/host/docker/calls.ts';
import { containerLogs } from '../../../../shared/host/docker/logs.ts';
import { isKillIn, loggedKills } from '../../../../shared/host/oom-kills.ts';
import { NEVER } from './interruption.ts';
import type { DockerParts } from './parts.ts';
import { enter } from '../../../../shared/host/docker/pause-gate.ts';

export type Inspected = Docker.ContainerInspectInfo;

/** With cgroup v1, Docker notices only a kill at a memory limit, and not one because the host has run out. */
function withOomKill(found: Inspected): Inspected {
  const { Id: id, State: state } = found;
  if (state.OOMKilled || state.ExitCode !== OOM_KILLS.exitCode) return found;
  const isLogged = loggedKills()?.some((kill) => isKillIn(kill, id)) === true;
  return { ...found, State: { ...state, OOMKilled: isLogged } };
}

export class NamedContainer {
  readonly name: string;
  readonly #parts: DockerParts;
  readonly #taskId: string;

  constructor(parts: DockerParts, task: Task) {
    this.name = taskName(task);
    this.#parts = parts;
    this.#taskId = task.id;
  }

  #container(): Docker.Container {
    return this.#parts.docker.getContainer(this.name);
  }

  /** The container of that name, if it is this task's. */
  async inspect(cancellation?: Cancellation): Promise<Inspected | undefined> {
    const container = this.#container();
    const found = await callOptional(async () => container.inspect(), cancellation);
    return found?.Config.Labels[TASK_ID_LABEL] === this.#taskId ? withOomKill(found) : undefined;
  }

  /** Also finds a damaged container, which cannot be inspected. */
  async listed(cancellation?: Cancellation): Promise<Docker.ContainerInfo | undefined> {
    const options = { all: true, filters: { label: [`${TASK_ID_LABEL}=${this.#taskId}`] } };
    return (await call(() => this.#parts.docker.listContainers(options), cancellation))[0];
  }

  async *logs(options: LogOptions, signal: AbortSignal): AsyncGenerator<LogRecord> {
    if (options.follow && !(await this.#hasStarted(signal))) return;
    const found = await this.inspect();
    if (found === undefined) return;
    yield* containerLogs(
      this.#parts.docker,
      { id: found.Id, hasTty: found.Config.Tty },
      options,
      signal,
    );
  }

  async *access(access: AccessCall): AccessOutput {
    const found = await this.inspect();
    if (found === undefined) throw new Error('the task has no container');
    yield* containerAccess(this.#parts.docker, found.Id, access);
  }

  async kill(): Promise<void> {
    const container = this.#container();
    await ignoring(
      [404, 409],
      call(() => container.kill()),
    );
  }

  async stop(graceMs: number, cancellation?: Cancellation): Promise<void> {
    const found = await this.inspect(cancellation);
    if (found?.State.Running !== true) return;
    // Docker resumes a paused container to stop it, which would fail the copy or backup (DOC81).
    const entry = await call(() => enter(found.Id, cancellation?.signal), cancellation);
    entry[Symbol.dispose]();
    const container = this.#container();
    const options = {
      t: Math.ceil(graceMs / 1000),
      ...(cancellation && { abortSignal: cancellation.signal }),
    };
    await ignoring(
      [304, 404],
      call(() => container.stop(options), cancellation),
    );
  }

  /** Waits for the task's start; false when the wait was aborted. */
  async #hasStarted(signal: AbortSignal): Promise<boolean> {
    const aborted = new Promise<void>((resolve) => {
      signal.addEventListener('abort', () => resolve(), { once: true });
    });
    while (!signal.aborted) {
      const watch = await this.#parts.events.watch(this.name);
      try {
        const found = await this.inspect();
        if (found !== undefined && found.State.StartedAt !== NEVER) return true;
        await Promise.race([watch.changed, aborted]);
      } finally {
        watch.stop();
      }
    }
    return false;
  }
}
