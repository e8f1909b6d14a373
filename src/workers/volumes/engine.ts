/** What the volumes thread asks of the Docker Engine. */
import type Docker from 'dockerode';
import { call, EngineError, ignoring } from '../../shared/host/docker/calls.ts';
import { removeEndedTasks } from '../../shared/host/docker/ended-tasks.ts';
import { failureOfCommand } from '../../shared/host/docker/exec.ts';
import { listRunning } from '../../shared/host/docker/list-running.ts';
import { Pool } from '../../shared/host/pool/pool.ts';
import {
  configuredPool,
  createPooledVolume,
  inspectVolume,
  removeVolume,
} from '../../shared/host/pool/volumes.ts';
import { TASK_ID_LABEL } from '../../shared/model/names.ts';
import { localDataOf, type VolumePlace } from '../../shared/model/data/pool.ts';
import { Locks } from './locks.ts';

const CALL_TIMEOUT_MS = 60_000;

export type Labels = Readonly<Record<string, string>>;

export type EngineVolume = {
  /** Its `_data` directory. In the pool, that is a writable subvolume. */
  readonly path: string;
  readonly isPooled: boolean;
  readonly labels: Labels;
};

/** A running container that mounts a volume. */
export type VolumeUser = {
  readonly id: string;
  readonly name: string;
  readonly writes: boolean;
  readonly isPaused: boolean;
  readonly isTask: boolean;
  /** The name of a task's service. */
  readonly service?: string | undefined;
};

export type VolumeEngine = {
  /** Undefined if the node has none. It may not be mounted. */
  pool(): Promise<Pool | undefined>;
  /** @throws if the volume has another driver or driver options, or is in a pool that is not mounted */
  find(name: string): Promise<EngineVolume | undefined>;
  /** Returns the existing volume, wherever it is. A new one is in Docker's directory by default. */
  create(name: string, labels: Labels, place?: VolumePlace): Promise<EngineVolume>;
  /** Also removes the containers of ended tasks that refer to it. False if another container does. */
  remove(name: string): Promise<boolean>;
  users(names: readonly string[]): Promise<readonly VolumeUser[]>;
  /** The names of the containers, also stopped ones, that refer to the volume and are not tasks. */
  holders(name: string): Promise<readonly string[]>;
  /** Removes the containers of the tasks that refer to the volume and have not started. Their services replace them. */
  removeUnstarted(name: string): Promise<void>;
  stop(containerId: string): Promise<void>;
  /** @throws unless the command exits with code 0 */
  exec(containerId: string, command: readonly string[], signal: AbortSignal): Promise<void>;
};

const deadline = (): { abortSignal: AbortSignal } => ({
  abortSignal: AbortSignal.timeout(CALL_TIMEOUT_MS),
});

export class DockerVolumes implements VolumeEngine {
  readonly #docker: Docker;
  /** Two volumes may share an ended container, and stay in use while its removal is in progress. */
  readonly #removals = new Locks();

  constructor(docker: Docker) {
    this.#docker = docker;
  }

  pool(): Promise<Pool | undefined> {
    return configuredPool(this.#docker);
  }

  async find(name: string): Promise<EngineVolume | undefined> {
    const found = await inspectVolume({ docker: this.#docker, name, ...deadline() });
    if (found === undefined) return undefined;
    const data = localDataOf(found);
    if (data === undefined) {
      throw new Error(`volume ${name} has another driver or driver options on this node`);
    }
    const { path, poolRoot } = data;
    if (poolRoot !== undefined) await new Pool(poolRoot).requireMounted();
    return { path, isPooled: poolRoot !== undefined, labels: found.Labels ?? {} };
  }

  async create(name: string, labels: Labels, place?: VolumePlace): Promise<EngineVolume> {
    const existing = await this.find(name);
    if (existing !== undefined) return existing;
    if (place === 'pool') {
      const pool = await this.pool();
      if (pool === undefined) throw new Error('the node has no volume pool');
      await createPooledVolume(pool, { docker: this.#docker, name, ...deadline() }, labels);
    } else {
      await call(() => this.#docker.createVolume({ Name: name, Labels: labels, ...deadline() }));
    }
    const created = await this.find(name);
    if (created === undefined) throw new Error(`volume ${name} was removed while it was in use`);
    return created;
  }

  async remove(name: string): Promise<boolean> {
    await this.#removeEnded(name);
    try {
      await removeVolume({ docker: this.#docker, name, ...deadline() });
      return true;
    } catch (error) {
      if (error instanceof EngineError && error.statusCode === 409) return false;
      throw error;
    }
  }

  async #removeEnded(name: string, states?: string[]): Promise<void> {
    using _ = await this.#removals.take(['containers'], new AbortController().signal);
    await removeEndedTasks(this.#docker, name, deadline().abortSignal, states);
  }

  async users(names: readonly string[]): Promise<readonly VolumeUser[]> {
    // The filter also takes the source of a bind mount.
    const filters = { volume: [...names] };
    const listed = await listRunning(this.#docker, { filters, ...deadline() });
    return listed.map(({ Id, Names, Mounts, State, Labels: labels }) => ({
      id: Id,
      name: Names[0]?.replace(/^\//, '') ?? Id,
      writes: Mounts.some(({ Name, Source, RW }) => RW && names.includes(Name || Source)),
      isPaused: State === 'paused',
      isTask: TASK_ID_LABEL in labels,
      service: labels['com.docker.swarm.service.name'],
    }));
  }

  async holders(name: string): Promise<readonly string[]> {
    const options = { all: true, filters: { volume: [name] }, ...deadline() };
    const listed = await call(() => this.#docker.listContainers(options));
    return listed
      .filter(({ Labels: labels }) => !(TASK_ID_LABEL in labels))
      .map(({ Id, Names }) => Names[0]?.replace(/^\//, '') ?? Id);
  }

  async removeUnstarted(name: string): Promise<void> {
    await this.#removeEnded(name, ['created']);
  }

  async stop(containerId: string): Promise<void> {
    await ignoring(
      [304, 404],
      call(() => this.#docker.getContainer(containerId).stop()),
    );
  }

  async exec(containerId: string, command: readonly string[], signal: AbortSignal): Promise<void> {
    const failure = await failureOfCommand(this.#docker.getContainer(containerId), command, signal);
    if (failure !== undefined) throw new Error(failure);
  }
}
