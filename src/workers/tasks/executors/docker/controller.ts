/**
 * Runs one task as a container. The container is named after the task, so it is found again after a crash; its
 * labels confirm that it belongs to this task.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type Docker from 'dockerode';
import type { TaskAddress } from '../../../../shared/lanes/edge.ts';
import type { LocalPort } from '../../../../shared/lanes/mesh.ts';
import type { RunningContainer } from '../../../../shared/lanes/telemetry.ts';
import { isSocketMount } from '../../../../shared/model/docker-socket.ts';
import { reportedContainerId } from '../../../../shared/model/named-places.ts';
import { taskName, TASK_ID_LABEL } from '../../../../shared/model/names.ts';
import type { MountFacts } from '../../../../shared/model/node-data.ts';
import type { AccessCall, AccessOutput } from '../../../../shared/model/task-access.ts';
import { expandTemplate, type PayloadSources } from '../../../../shared/model/templates.ts';
import { durationMs } from '../../../../shared/model/time.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  type ContainerStatus,
  type PortStatus,
  TaskState,
  MountType,
} from '../../../../shared/wire/gen/types.ts';
import { readHostDns } from '../../../../shared/host/dns.ts';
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
import type { AskForSocket, Controller } from '../executor.ts';
import { ingressPorts } from '../../../../shared/host/tasks/ingress-ports.ts';
import { filesOf, type TaskFile, type TaskFiles } from '../task-files.ts';
import { containerAccess } from '../../../../shared/host/docker/access.ts';
import { removeContainer, requireSoleUser, withInheritedVolumes } from './anonymous-volumes.ts';
import { call, callOptional, EngineError, ignoring } from '../../../../shared/host/docker/calls.ts';
import { createContainer, type EngineClient } from '../../../../shared/host/docker/client.ts';
import { confirmingEnd } from './confirm-end.ts';
import { withDns } from './dns-settings.ts';
import type { EngineEvents } from './events.ts';
import { requireCpuset } from './host-settings.ts';
import { imageReference, type EngineImages } from '../../../../shared/host/docker/images.ts';
import type { LogLimit } from './log-limit.ts';
import { containerLogs, jsonLogOf } from '../../../../shared/host/docker/logs.ts';
import { mountFactsOf } from './mount-facts.ts';
import { withBindHint } from './mounts.ts';
import type { EngineNetworks } from './networks.ts';
import { HEALTH_POLL_MS, isUnhealthyByPause } from './pause-health.ts';
import { containerSettings, GRACE_MS, portsOf } from './settings.ts';
import {
  containerAddress,
  containerPorts,
  ingressBindings,
} from '../../../../shared/host/docker/reach.ts';
import { socketLinks, withManagerSocket } from './socket-mounts.ts';
import { tar } from '../../../../shared/host/docker/tar.ts';
import { Unchanged, type Watched } from './unchanged.ts';
import { CAUSE_WORDS } from '../../../../shared/model/task-cause.ts';
import { Interruption, NEVER } from './interruption.ts';

/** What all containers of one engine share. */
export type DockerParts = {
  readonly docker: EngineClient;
  readonly events: EngineEvents;
  readonly images: EngineImages;
  readonly logLimit: LogLimit;
  readonly networks: EngineNetworks;
  readonly files: TaskFiles;
  readonly rebootedTaskIds: ReadonlySet<string> | undefined;
  readonly askForSocket: AskForSocket | undefined;
  /** Called when a task's container is first seen running, which is before it is healthy. */
  readonly onRunning: ((taskId: string, container: RunningContainer) => void) | undefined;
  /** Called once a task's container has started, if it has anonymous volumes or writable bind mounts. */
  readonly onMounts: ((taskId: string, facts: MountFacts) => void) | undefined;
  readonly log: ExecutorLog;
};

type Inspected = Docker.ContainerInspectInfo;

export class DockerController implements Controller {
  readonly #parts: DockerParts;
  readonly #spec: ContainerSpec;
  readonly #sources: PayloadSources;
  readonly #name: string;
  readonly #interruption: Interruption;
  #task: Task;
  /** Empty until the container has started. */
  #containerId: string;
  /** The task's status may still show a temporary error. */
  #showsError: boolean;
  /** From the last inspection, which saves one for every task that starts. */
  #address: TaskAddress | undefined;
  #inspecting: Promise<Inspected | undefined> | undefined;
  /** No attempt to prepare the task is known. A crash can lose the record of one. */
  #isNew: boolean;
  /** Whether this controller has created the container. */
  #isCreator = false;
  #wasSeenRunning = false;
  #hasReportedMounts = false;
  /** Whether the container that this controller has created takes over anonymous volumes. */
  #inherits = false;
  /** From the engine's last `die` event that ended a wait, or 0. */
  #reportedExitCode = 0;
  /** The container's ID, from its creation until its start. */
  readonly #created = new Unchanged<string>();
  /** The inspection that ended the start, until `wait` continues from it. */
  readonly #running = new Unchanged<Inspected>();

  /** @param sources the expanded spec, and what its secrets and configs are made from */
  constructor(parts: DockerParts, task: Task, sources: PayloadSources) {
    this.#parts = parts;
    this.#task = task;
    this.#spec = sources.spec;
    this.#sources = sources;
    this.#name = taskName(task);
    this.#interruption = new Interruption(parts, task);
    this.#containerId = reportedContainerId(task);
    this.#showsError = task.status.err !== '';
    this.#isNew = task.status.state < TaskState.PREPARING;
  }

  update(task: Task): Promise<void> {
    this.#task = task;
    return Promise.resolve();
  }

  async prepare(cancellation: Cancellation): Promise<void> {
    const isNew = this.#isNew;
    this.#isNew = false;
    if (!isNew && (await this.#own(cancellation)) !== undefined) return;
    try {
      await this.#prepare(cancellation);
    } catch (error) {
      // An existing container makes the error irrelevant, unless its setup is what has failed.
      const isConflict = error instanceof EngineError && error.statusCode === 409;
      const mayExist = isConflict || (isNew && !this.#isCreator);
      if (!mayExist || (await this.#own(cancellation)) === undefined)
        throw withBindHint(error, expandTemplate('{{.Node.Hostname}}', this.#sources.context));
    }
  }

  async #prepare(cancellation: Cancellation): Promise<void> {
    const { images } = this.#parts;
    await requireCpuset(this.#parts.docker, this.#spec, cancellation);
    const files = filesOf(this.#spec, this.#sources);
    const own = await withManagerSocket(this.#task, this.#spec, this.#parts.askForSocket);
    const spec = await withInheritedVolumes(this.#parts.docker, this.#task, own, cancellation);
    this.#inherits = spec !== own;
    if (images.acceptsLocal(this.#task, this.#spec)) {
      try {
        return await this.#create(spec, files, cancellation);
      } catch (error) {
        if (this.#isCreator || !isNotFound(error)) throw error;
      }
    }
    const pullFailure = await images.ensure(this.#task, this.#spec, cancellation);
    try {
      await this.#create(spec, files, cancellation);
    } catch (error) {
      if (pullFailure === undefined || !isNotFound(error)) throw error;
      const text = error instanceof Error ? error.message : String(error);
      throw new FatalError(`${text} (pulling it failed: ${pullFailure})`, { cause: error });
    }
  }

  start(cancellation: Cancellation): Promise<void> {
    this.#showsError = false;
    return this.#confirmingEnd(this.#start(cancellation), cancellation).catch((error: unknown) => {
      throw this.#interruption.explain(error);
    });
  }

  resume(cancellation: Cancellation): Promise<void> {
    this.#showsError = false;
    return this.#confirmingEnd(this.#resume(cancellation), cancellation);
  }

  /** Replaces a container that a power cut has lost or damaged, unless it is known to have volumes. */
  async #resume(cancellation: Cancellation): Promise<void> {
    const old = await this.#listed(cancellation);
    try {
      const found = await this.#existing(cancellation);
      this.#containerId = found.Id;
      await this.#launch(socketLinks(this.#spec, found), cancellation);
    } catch (error) {
      if (
        !(error instanceof FatalError) ||
        old?.Mounts.some(({ Type }) => Type === 'volume') === true
      )
        throw error;
      if (old !== undefined) await removeContainer(this.#parts.docker, old);
      await this.#prepare(cancellation);
    }
    await this.#start(cancellation);
  }

  async #start(cancellation: Cancellation): Promise<void> {
    const createdId = this.#created.value;
    this.#forget();
    if (createdId === undefined || this.#inherits || this.#spec.mounts.some(isSocketMount)) {
      await this.#startExisting(cancellation);
    } else {
      this.#containerId = createdId;
      await this.#launch(undefined, cancellation);
    }
    const state = await this.#until(
      ({ Running, Health }) => !Running || Health?.Status !== 'starting',
      cancellation,
    );
    await this.#failIfUnhealthy(state, cancellation);
    if (state.Running || (state.Health?.Status ?? 'none') === 'none') return;
    throw state.ExitCode === 0 ? new CompletedEarly() : exitError(state);
  }

  async #startExisting(cancellation: Cancellation): Promise<void> {
    const found = await this.#existing(cancellation);
    this.#containerId = found.Id;
    if (found.State.StartedAt === NEVER) {
      await requireSoleUser(
        this.#parts.docker,
        { ...found, Labels: found.Config.Labels },
        cancellation,
      );
      await this.#launch(socketLinks(this.#spec, found), cancellation);
    } else if (found.State.Running) {
      // Started before this worker restarted: it may need DNS and tunnels to become healthy.
      await this.#parts.networks.ensure(this.#task, cancellation);
    }
  }

  async #launch(links: Buffer | undefined, cancellation: Cancellation): Promise<void> {
    // A reboot empties the tmpfs, and another worker may have removed an unused bridge.
    this.#writeFiles(filesOf(this.#spec, this.#sources));
    await this.#parts.networks.ensure(this.#task, cancellation);
    // By ID, because another container may have taken the name.
    const container = this.#parts.docker.getContainer(this.#containerId);
    if (links) await call(() => container.putArchive(links, { path: '/' }), cancellation);
    try {
      // Not aborted: the engine would start the container anyway, possibly after a shutdown has found it stopped.
      await ignoring(
        [304],
        call(() => container.start(), cancellation),
      );
      this.#interruption.reset();
    } catch (error) {
      // The engine also returns 404 for a missing network.
      if (isNotFound(error)) await this.#existing(cancellation);
      throw error;
    }
  }

  async wait(cancellation: Cancellation): Promise<void> {
    try {
      await this.#confirmingEnd(this.#wait(cancellation), cancellation);
    } catch (error) {
      if (error instanceof TemporaryError) this.#showsError = error.message !== '';
      throw this.#interruption.explain(error);
    }
  }

  async #wait(cancellation: Cancellation): Promise<void> {
    const identity = { hostname: this.#spec.hostname, containerId: this.#containerId };
    await this.#parts.networks.show(this.#task, identity, cancellation, !this.#isCreator);
    if (this.#showsError && (await this.#existing(cancellation)).State.Running) {
      this.#interruption.reset();
      // The container has survived an outage of the engine. An empty text clears the task's error.
      throw new TemporaryError('');
    }
    const state = await this.#until(
      ({ Running, Health }) => !Running || Health?.Status === 'unhealthy',
      cancellation,
    );
    await this.#failIfUnhealthy(state, cancellation);
    if (state.ExitCode !== 0) throw exitError(state);
  }

  shutdown(cancellation: Cancellation): Promise<void> {
    return this.#confirmingEnd(this.#stop(cancellation), cancellation).catch((error: unknown) => {
      // A container that a power cut has damaged cannot be inspected, but has stopped.
      if (!(this.#interruption.explain(error) instanceof InterruptedError)) throw error;
    });
  }

  async terminate(): Promise<void> {
    this.#forget();
    const container = this.#container();
    await ignoring(
      [404, 409],
      call(() => container.kill()),
    );
  }

  async remove(): Promise<void> {
    const { networks, files } = this.#parts;
    this.#forget();
    const found = await this.#own().catch(async (error: unknown) => {
      const damaged = error instanceof EngineError ? await this.#listed() : undefined;
      if (damaged === undefined || damaged.State === 'running') throw error;
      await removeContainer(this.#parts.docker, damaged);
      return undefined;
    });
    if (found !== undefined) {
      await this.#confirmingEnd(this.#stop());
      await removeContainer(this.#parts.docker, { ...found, Labels: found.Config.Labels });
    }
    files.wipe(this.#task.id);
    await networks.release(this.#task);
  }

  close(): void {
    this.#forget();
  }

  async *logs(options: LogOptions, signal: AbortSignal): AsyncGenerator<LogRecord> {
    if (options.follow && !(await this.#hasStarted(signal))) return;
    const found = await this.#own();
    if (found === undefined) return;
    yield* containerLogs(
      this.#parts.docker,
      { id: found.Id, hasTty: found.Config.Tty },
      options,
      signal,
    );
  }

  async *access(access: AccessCall): AccessOutput {
    const found = await this.#own();
    if (found === undefined) throw new Error('the task has no container');
    yield* containerAccess(this.#parts.docker, found.Id, access);
  }

  async containerStatus(): Promise<ContainerStatus | undefined> {
    const containerId = this.#created.value;
    if (containerId !== undefined) return { containerId, pid: 0, exitCode: 0 };
    const found = await this.#inspectShared();
    if (found === undefined) return undefined;
    const { Pid: pid, ExitCode: exitCode } = found.State;
    return { containerId: found.Id, pid, exitCode };
  }

  async portStatus(): Promise<PortStatus | undefined> {
    if (this.#created.value !== undefined) return undefined;
    const found = await this.#inspectShared();
    const ports = found === undefined ? [] : portsOf(found.NetworkSettings.Ports ?? {}, this.#task);
    return ports.length === 0 ? undefined : { ports };
  }

  async localPorts(): Promise<readonly LocalPort[]> {
    if (ingressPorts(this.#task).length === 0) return [];
    const found = await this.#inspectShared();
    return found === undefined ? [] : containerPorts(this.#task, found);
  }

  async address(): Promise<TaskAddress | undefined> {
    if (this.#address === undefined) await this.#inspectShared();
    return this.#address;
  }

  #container(): Docker.Container {
    return this.#parts.docker.getContainer(this.#name);
  }

  /** The container of that name, if it is this task's. */
  async #own(cancellation?: Cancellation): Promise<Inspected | undefined> {
    const container = this.#container();
    const found = await callOptional(async () => container.inspect(), cancellation);
    return found?.Config.Labels[TASK_ID_LABEL] === this.#task.id ? found : undefined;
  }

  /** Also finds a damaged container, which cannot be inspected. */
  async #listed(cancellation?: Cancellation): Promise<Docker.ContainerInfo | undefined> {
    const options = { all: true, filters: { label: [`${TASK_ID_LABEL}=${this.#task.id}`] } };
    return (await call(() => this.#parts.docker.listContainers(options), cancellation))[0];
  }

  async #existing(cancellation: Cancellation): Promise<Inspected> {
    const found = await this.#own(cancellation);
    if (found !== undefined) return found;
    // `docker rm --force` can remove a container before its exit was inspected.
    if (this.#reportedExitCode !== 0) throw new ExitError(this.#reportedExitCode, '');
    throw new FatalError('dockerexec: container destroyed');
  }

  /** Discards the cached state, so that the next use inspects the container. */
  #forget(): void {
    this.#created.clear();
    this.#running.clear();
  }

  /** Concurrent callers share one inspection. */
  #inspectShared(): Promise<Inspected | undefined> {
    this.#inspecting ??= Promise.resolve(this.#running.value ?? this.#own())
      .then((found) => {
        this.#address = found?.State.Running === true ? containerAddress(found) : undefined;
        return found;
      })
      .finally(() => {
        this.#inspecting = undefined;
      });
    return this.#inspecting;
  }

  async #create(
    spec: ContainerSpec,
    files: readonly TaskFile[],
    cancellation: Cancellation,
  ): Promise<void> {
    const { docker, events, files: store, logLimit, networks, log } = this.#parts;
    const doors = await networks.prepare(this.#task, cancellation);
    const api = await call(() => docker.apiVersion(), cancellation);
    const mounts = this.#writeFiles(files);
    const bindings = await ingressBindings(this.#task, (name) =>
      networks.known.inspect(name, cancellation),
    );
    const settings = (withFiles: boolean): Docker.ContainerCreateOptions => {
      const asked = withFiles
        ? containerSettings(this.#task, spec, mounts, api)
        : containerSettings(this.#task, withoutCovers(spec, files), [], api);
      const made = withDns(asked, { task: this.#task, doors, host: readHostDns() });
      const exposed = Object.keys(bindings).map((key) => [key, {}]);
      return {
        ...made,
        Image: imageReference(this.#spec.image),
        ExposedPorts: { ...made.ExposedPorts, ...Object.fromEntries(exposed) },
        HostConfig: {
          ...made.HostConfig,
          PortBindings: { ...bindings, ...made.HostConfig?.PortBindings },
        },
      };
    };
    const create = (withFiles: boolean): Promise<Docker.Container> =>
      logLimit
        .create(settings(withFiles), (options) =>
          call(() => createContainer(docker, options), cancellation),
        )
        .then((container) => {
          this.#isCreator = true;
          return container;
        });
    let id: string;
    try {
      ({ id } = await create(true));
    } catch (error) {
      const paths = [store.directory, ...mounts.map(({ source }) => source)];
      const unseen = error instanceof Error && paths.some((path) => error.message.includes(path));
      if (!unseen) throw error;
      // The engine has another view of the file system than this worker.
      log.warn(
        { taskId: this.#task.id },
        "the Docker Engine cannot access this worker's files; copying them into the container",
      );
      const container = await create(false);
      await call(() => container.putArchive(archiveOf(files), { path: '/' }), cancellation);
      id = container.id;
    }
    await networks.connect(this.#task, doors, { containerId: id, api }, cancellation);
    this.#created.set({ value: id, watch: await events.watch(this.#name) });
  }

  #writeFiles(files: readonly TaskFile[]): { source: string; target: string }[] {
    const paths = this.#parts.files.writeForMounts(this.#task.id, files);
    return files.map((file, index) => ({ source: paths[index] ?? '', target: targetOf(file) }));
  }

  /** Waits until the container's state satisfies `holds`. */
  async #until(
    holds: (state: Inspected['State']) => boolean,
    cancellation: Cancellation,
  ): Promise<Inspected['State']> {
    for (;;) {
      const watched = this.#running.take() ?? (await this.#observe(cancellation));
      const { value: found, watch } = watched;
      const isUnsure = isUnhealthyByPause(found);
      if (!isUnsure && holds(found.State)) {
        if (found.State.Running) this.#running.set(watched);
        else watch.stop();
        return found.State;
      }
      try {
        const cancelled = new Promise<never>((_, reject) => {
          cancellation.onCancel(() => reject(new CancelledError()));
        });
        const poll = isUnsure ? [sleep(HEALTH_POLL_MS, undefined, { ref: false })] : [];
        await Promise.race([watch.changed, cancelled, ...poll]);
        this.#reportedExitCode = watch.exitCode() ?? this.#reportedExitCode;
      } finally {
        watch.stop();
      }
    }
  }

  /** Inspects a started container. The watch begins first, so that no event is missed. */
  async #observe(cancellation: Cancellation): Promise<Watched<Inspected>> {
    const watch = await this.#parts.events.watch(this.#name, { hasStarted: true });
    try {
      const found = await this.#existing(cancellation);
      const { Id: id, State, Config } = found;
      if (State.Running && !this.#wasSeenRunning) {
        this.#wasSeenRunning = true;
        this.#parts.onRunning?.(this.#task.id, {
          id,
          pid: State.Pid,
          hasTty: Config.Tty,
          ...jsonLogOf(found),
        });
      }
      if (!this.#hasReportedMounts) void this.#reportMounts(found);
      await this.#interruption.check(State);
      return { value: found, watch };
    } catch (error) {
      watch.stop();
      throw error;
    }
  }

  /** The task does not wait for this, because a file system may hang. */
  async #reportMounts({ Mounts }: Inspected): Promise<void> {
    const { onMounts, log } = this.#parts;
    this.#hasReportedMounts = true;
    if (onMounts === undefined) return;
    try {
      const facts = await mountFactsOf(this.#spec, Mounts);
      if (facts !== undefined) onMounts(this.#task.id, facts);
    } catch (error) {
      log.warn({ taskId: this.#task.id, error: String(error) }, "cannot examine a task's mounts");
    }
  }

  #confirmingEnd(operation: Promise<void>, cancellation?: Cancellation): Promise<void> {
    const stop = (): Promise<void> => this.#stop(cancellation);
    return confirmingEnd(operation, { docker: this.#parts.docker, taskId: this.#task.id, stop });
  }

  async #failIfUnhealthy(state: Inspected['State'], cancellation: Cancellation): Promise<void> {
    if (!state.Running || state.Health?.Status !== 'unhealthy') return;
    await this.#stop(cancellation);
    throw new FatalError(`${CAUSE_WORDS.unhealthyContainer} container`);
  }

  async #stop(cancellation?: Cancellation): Promise<void> {
    this.#forget();
    if ((await this.#own(cancellation))?.State.Running !== true) return;
    const graceMs = durationMs(this.#spec.stopGracePeriod, GRACE_MS);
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
      const watch = await this.#parts.events.watch(this.#name);
      try {
        const found = await this.#own();
        if (found !== undefined && found.State.StartedAt !== NEVER) return true;
        await Promise.race([watch.changed, aborted]);
      } finally {
        watch.stop();
      }
    }
    return false;
  }
}

function exitError({ ExitCode, OOMKilled, Error: reason }: Inspected['State']): ExitError {
  return new ExitError(ExitCode, OOMKilled ? CAUSE_WORDS.outOfMemory : reason);
}

function isNotFound(error: unknown): boolean {
  return error instanceof EngineError && error.statusCode === 404;
}

/** A file's path in the container. */
function targetOf(file: TaskFile): string {
  if (file.target.startsWith('/')) return file.target;
  return file.kind === 'secret' ? join('/run/secrets', file.target) : join('/', file.target);
}

/** Copied files land below a tmpfs. A read-only one holds nothing else, so it would only hide them. */
function withoutCovers(spec: ContainerSpec, files: readonly TaskFile[]): ContainerSpec {
  const mounts = spec.mounts.filter(
    ({ type, readonly, target }) =>
      type !== MountType.TMPFS ||
      !readonly ||
      !files.some((file) => targetOf(file).startsWith(join(target, '/'))),
  );
  return { ...spec, mounts };
}

function archiveOf(files: readonly TaskFile[]): Buffer {
  return tar(
    files.map((file) => ({
      kind: 'file',
      path: targetOf(file).slice(1),
      mode: file.mode,
      uid: file.uid,
      gid: file.gid,
      data: file.data,
    })),
  );
}
