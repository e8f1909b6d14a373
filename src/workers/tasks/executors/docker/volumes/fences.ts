/** Fences this thread's containers that write to volumes with automatic failover (FENCE1 to FENCE4). */
import { readFile } from 'node:fs/promises';
import { uptime } from 'node:os';
import type Docker from 'dockerode';
import { call, callOptional } from '../../../../../shared/host/docker/calls.ts';
import { networkSettings } from '../../../../../shared/host/docker/network-settings.ts';
import {
  containerTable,
  type FenceTable,
  startTable,
  writeFence,
} from '../../../../../shared/host/fence-rules.ts';
import { nftProblem, runNft } from '../../../../../shared/host/nft.ts';
import { TemporaryError } from '../../../../../shared/host/tasks/errors.ts';
import { whyOf } from '../../../../../shared/kit/why.ts';
import type { FenceFailure, VolumeFence } from '../../../../../shared/lanes/volumes.ts';
import { addressesIn } from '../../../../../shared/model/networks/named-places.ts';
import { TASK_ID_LABEL } from '../../../../../shared/model/names.ts';
import { hasNetAdmin } from '../../../../../shared/model/data/unfenceable.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import { NODE_ID_LABEL } from '../settings.ts';

/** An engine that hangs must not delay the next renewal. */
const ENGINE_MS = 3000;
const soon = () => ({ abortSignal: AbortSignal.timeout(ENGINE_MS) });

/** A table in the kernel, and the volumes that its container writes to. */
type Fenced = { readonly table: FenceTable; readonly volumes: readonly string[] };

const failuresOf = (volumes: readonly string[], error: unknown, isOpen = false): FenceFailure[] =>
  volumes.map((name) => ({ name, problem: nftProblem(whyOf(error)), isOpen }));

/** Why a table in the container's namespace would not hold it. */
function whyItEscapes({ HostConfig }: Docker.ContainerInspectInfo): string | undefined {
  const { NetworkMode, Privileged, CapAdd, Runtime = '' } = HostConfig;
  if (NetworkMode === 'host') return "its container uses the host's network";
  if (Privileged === true || hasNetAdmin(CapAdd ?? []))
    return 'its container may change its own firewall';
  return /runsc|gvisor|kata/.test(Runtime)
    ? `the runtime ${Runtime} does not use this host's network stack`
    : undefined;
}

export class Fences {
  #list: readonly VolumeFence[] = [];
  readonly #docker: Docker;
  readonly #nodeId: string;
  readonly #isOwn: (taskId: string) => boolean;
  readonly #startPrefix: string;
  /** These three are by task ID. */
  readonly #starting = new Map<string, readonly string[]>();
  readonly #onHost = new Map<string, Fenced>();
  readonly #inside = new Map<string, Fenced>();
  /** The volumes whose writers were all fenced at the last scan. Undefined while an earlier thread may have left tables. */
  #scanned: readonly string[] | undefined;
  #hasTriedHost = false;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(docker: Docker, nodeId: string, isOwn: (taskId: string) => boolean) {
    this.#docker = docker;
    this.#nodeId = nodeId;
    this.#isOwn = isOwn;
    this.#startPrefix = `skein_start_${nodeId}_`;
  }

  /** Applies to starts at once, and to running containers with `enforce`. */
  set(list: readonly VolumeFence[]): void {
    this.#list = list;
  }

  /** Creates, renews and removes tables. */
  enforce(): Promise<readonly FenceFailure[]> {
    return this.#serially(async () => {
      const failures = [...this.#starting]
        .filter(([taskId]) => !this.#onHost.has(taskId))
        .flatMap(([taskId, volumes]) =>
          failuresOf(this.#namesAmong(volumes), `task ${taskId} is still starting`),
        );
      const names = this.#list.map(({ name }) => name);
      // Renewals come first, and need no engine.
      const [onHost, inside] = await Promise.all([
        this.#renew(this.#onHost),
        this.#renew(this.#inside),
      ]);
      if (this.#scanned === undefined) await this.#findStartTables();
      if (names.length > 0) await this.#tryHost();
      try {
        failures.push(...(await this.#scan(new Set(inside.keys()))));
        this.#scanned = failures.length === 0 ? names : this.#scanned && [];
      } catch (cause) {
        // Since the last scan, every writer has been started through `starting`.
        const isKnown = this.#scanned && names.every((name) => this.#scanned?.includes(name));
        if (isKnown !== true || this.#onHost.size > 0)
          throw new Error(`cannot examine its containers: ${whyOf(cause)}`, { cause });
        this.#scanned = names;
        failures.push(...[...inside.values()].flat());
      }
      return [...failures, ...[...onHost.values()].flat()];
    });
  }

  /**
   * Calls `start`, which starts the task's container.
   * @throws TemporaryError without calling it, if the container could not be fenced or a lease has ended
   */
  async starting(
    task: Task,
    { containerId, volumes }: { readonly containerId: string; readonly volumes: readonly string[] },
    start: () => Promise<unknown>,
  ): Promise<void> {
    if (this.#among(volumes).length === 0) this.#starting.set(task.id, volumes);
    else await this.#holdOnHost(task, containerId, volumes);
    try {
      await start();
    } finally {
      this.#starting.delete(task.id);
      // After a failure the host's table stays. The next renewal tries again, and reports it.
      if (this.#onHost.has(task.id)) await Promise.allSettled([this.enforce()]);
    }
  }

  #serially<T>(step: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(step);
    this.#queue = Promise.allSettled([result]);
    return result;
  }

  #among(volumes: readonly string[]): readonly VolumeFence[] {
    return this.#list.filter(({ name }) => volumes.includes(name));
  }

  #namesAmong(volumes: readonly string[]): readonly string[] {
    return this.#among(volumes).map(({ name }) => name);
  }

  async #holdOnHost(task: Task, containerId: string, volumes: readonly string[]): Promise<void> {
    const ended = this.#among(volumes).find((each) => (each.untilUptimeMs ?? 0) < uptime() * 1000);
    if (ended !== undefined)
      throw new TemporaryError(`waiting for the lease of volume ${ended.name}`);
    const [name] = this.#namesAmong(volumes);
    const found = await call(() => this.#docker.getContainer(containerId).inspect());
    try {
      const why = whyItEscapes(found);
      if (why !== undefined) throw new Error(why);
      const interfaces = (await readFile('/proc/net/dev', 'utf8')).match(/(?<=^ *)[\w.-]+(?=:)/gm);
      const sources = await this.#sourcesOf(task);
      const table = startTable(this.#startPrefix + task.id, sources, interfaces ?? []);
      await this.#serially(async () => {
        await writeFence(table, this.#among(volumes));
        this.#onHost.set(task.id, { table, volumes });
        this.#starting.set(task.id, volumes);
      });
    } catch (cause) {
      throw new TemporaryError(
        `cannot fence volume ${name}: ${nftProblem(whyOf(cause))}. Fix that, or run "skein volume update --failover manual ${name}"`,
        { cause },
      );
    }
  }

  /** The task's addresses or, if the engine chooses them, their subnets. */
  async #sourcesOf(task: Task): Promise<readonly string[]> {
    const { mode, bridges } = networkSettings(task);
    if (bridges.length > 0 || mode === 'none') return bridges.flatMap(addressesIn);
    const network = this.#docker.getNetwork(mode === 'default' ? 'bridge' : mode);
    const found = await callOptional(() => network.inspect());
    if (found !== undefined && found.Driver !== 'bridge')
      throw new Error(`network ${mode} is not a bridge`);
    return (found?.IPAM?.Config ?? []).flatMap(({ Subnet }) => Subnet ?? []);
  }

  /** A host that could not start the next writer should be known before that. */
  async #tryHost(): Promise<void> {
    if (this.#hasTriedHost) return;
    const table = startTable('skein_trial_fence');
    await writeFence(table, this.#list);
    await writeFence(table, []);
    this.#hasTriedHost = true;
  }

  async #findStartTables(): Promise<void> {
    for (const name of (await runNft(['list', 'tables'])).split(/\s/)) {
      const taskId = name.slice(this.#startPrefix.length);
      if (name.startsWith(this.#startPrefix) && this.#isOwn(taskId))
        this.#onHost.getOrInsert(taskId, { table: startTable(name), volumes: [] });
    }
  }

  /** Returns the failures by task ID. An earlier thread's start table has no known volumes, and is left as it is. */
  async #renew(tables: Map<string, Fenced>): Promise<ReadonlyMap<string, FenceFailure[]>> {
    const failures = new Map<string, FenceFailure[]>();
    const renew = async ([taskId, { table, volumes }]: [string, Fenced]): Promise<void> => {
      const fences = this.#among(volumes);
      try {
        await writeFence(table, fences);
        if (fences.length === 0) tables.delete(taskId);
      } catch (error) {
        failures.set(taskId, failuresOf(volumes, error));
      }
    };
    await Promise.all([...tables].filter(([, { volumes }]) => volumes.length > 0).map(renew));
    return failures;
  }

  /** Finds the containers that lack a table, and removes the start tables that are no longer needed. */
  async #scan(unrenewed: ReadonlySet<string>): Promise<FenceFailure[]> {
    const started = new Map([...this.#onHost].filter(([taskId]) => !this.#starting.has(taskId)));
    const filters = { label: [`${NODE_ID_LABEL}=${this.#nodeId}`, TASK_ID_LABEL] };
    const options = { all: started.size > 0, filters, ...soon() };
    const gone = new Set(this.#inside.keys());
    const failures: FenceFailure[] = [];
    // A stopped container that a power cut has damaged cannot be inspected.
    const listed = (await call(() => this.#docker.listContainers(options))).filter(
      ({ State, Labels }) =>
        ['running', 'paused'].includes(State) || started.has(Labels[TASK_ID_LABEL] ?? ''),
    );
    for (const { Id, Labels, Mounts } of listed) {
      const taskId = Labels[TASK_ID_LABEL] ?? '';
      const volumes = Mounts.flatMap(({ Name, RW }) => (RW && Name ? Name : []));
      const mayDiffer = gone.delete(taskId)
        ? unrenewed.has(taskId)
        : (this.#scanned === undefined ? volumes : this.#among(volumes)).length > 0;
      if (!mayDiffer || !this.#isOwn(taskId) || this.#starting.has(taskId)) continue;
      const failed = await this.#fenceInside(taskId, Id, volumes);
      if (failed.length > 0) started.delete(taskId);
      failures.push(...failed);
    }
    for (const taskId of gone) this.#inside.delete(taskId);
    for (const [taskId, { table }] of started) {
      await writeFence(table, []);
      this.#onHost.delete(taskId);
    }
    return failures;
  }

  async #fenceInside(
    taskId: string,
    containerId: string,
    volumes: readonly string[],
  ): Promise<FenceFailure[]> {
    // Unlike the list, an inspection waits for a start that is in progress.
    const container = this.#docker.getContainer(containerId);
    const inspect = () => callOptional(() => container.inspect(soon()));
    const found = await inspect();
    if (found?.State.Running !== true) {
      this.#inside.delete(taskId);
      return [];
    }
    const why = whyItEscapes(found);
    if (why !== undefined) return failuresOf(this.#namesAmong(volumes), why, true);
    const table = containerTable(found.NetworkSettings.SandboxKey);
    // The engine has no default bridge, so the container has no network.
    if (table.namespace === '' && 'NetworkDisabled' in found.Config) return [];
    const fences = this.#among(volumes);
    try {
      await writeFence(table, fences);
    } catch (error) {
      const isOpen = this.#inside.get(taskId)?.table.namespace !== table.namespace;
      return (await inspect())?.State.Running === true ? failuresOf(volumes, error, isOpen) : [];
    }
    if (fences.length > 0) this.#inside.set(taskId, { table, volumes });
    return [];
  }
}
