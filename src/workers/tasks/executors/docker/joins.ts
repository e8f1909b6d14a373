/** Puts a container into the namespaces of another service's container on this node (JOIN1, JOIN2). */
import type Docker from 'dockerode';
import { callOptional } from '../../../../shared/host/docker/calls.ts';
import { listRunning } from '../../../../shared/host/docker/list-running.ts';
import type { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { InterruptedError, TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import {
  containerLabelsOf,
  type Join,
  joinsOf,
  type Namespace,
} from '../../../../shared/model/tasks/host-access.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { Watch } from './events.ts';
import type { DockerParts } from './parts.ts';
import { NODE_ID_LABEL, SERVICE_NAME_LABEL } from './settings.ts';

const MODES = { network: 'NetworkMode', pid: 'PidMode', ipc: 'IpcMode' } as const;
const PREFIX = 'container:';

export type JoinedModes = { [N in Namespace as (typeof MODES)[N]]?: string };

const waitingFor = ({ service }: Join): TemporaryError =>
  new TemporaryError(`${CAUSE_WORDS.dependency}${service} to start on this node`);

/** The engine refuses names, addresses and ports for a container that uses another one's network. */
export function withJoinedModes(
  options: Docker.ContainerCreateOptions,
  modes: JoinedModes,
): Docker.ContainerCreateOptions {
  const HostConfig = { ...options.HostConfig, ...modes };
  if (modes.NetworkMode === undefined) return { ...options, HostConfig };
  const none = { Dns: [], DnsSearch: [], DnsOptions: [], ExtraHosts: [], PortBindings: {} };
  return { ...options, Hostname: '', ExposedPorts: {}, HostConfig: { ...HostConfig, ...none } };
}

export class Joins {
  readonly #parts: Pick<DockerParts, 'docker' | 'events'>;
  readonly #joins: readonly Join[];
  readonly #nodeId: string;

  constructor(parts: Pick<DockerParts, 'docker' | 'events'>, task: Task) {
    this.#parts = parts;
    this.#joins = joinsOf(containerLabelsOf(task.spec));
    this.#nodeId = task.nodeId;
  }

  get isEmpty(): boolean {
    return this.#joins.length === 0;
  }

  /** The newest, because an update may start a task before it stops the old one. */
  async #runningOf({ service }: Join, cancellation: Cancellation): Promise<string | undefined> {
    const label = [`${NODE_ID_LABEL}=${this.#nodeId}`, `${SERVICE_NAME_LABEL}=${service}`];
    const running = await listRunning(this.#parts.docker, { filters: { label } }, cancellation);
    return running.toSorted((a, b) => b.Created - a.Created)[0]?.Id;
  }

  /** For a new container. @throws TemporaryError until the other containers run */
  async modes(cancellation: Cancellation): Promise<JoinedModes> {
    const modes: JoinedModes = {};
    for (const join of this.#joins) {
      const id = await this.#runningOf(join, cancellation);
      if (id === undefined) throw waitingFor(join);
      modes[MODES[join.namespace]] = PREFIX + id;
    }
    return modes;
  }

  #inspect({ HostConfig }: Docker.ContainerInspectInfo, join: Join, cancellation: Cancellation) {
    const id = (HostConfig[MODES[join.namespace]] ?? '').slice(PREFIX.length);
    return callOptional(async () => this.#parts.docker.getContainer(id).inspect(), cancellation);
  }

  /**
   * Call before a start.
   *
   * @throws InterruptedError if a joined container has been replaced; TemporaryError while it may still start, as
   *   after a reboot
   */
  async requireRunning(
    own: Docker.ContainerInspectInfo,
    cancellation: Cancellation,
  ): Promise<void> {
    for (const join of this.#joins) {
      const other = await this.#inspect(own, join, cancellation);
      if (other?.State.Running === true) continue;
      const runningId = await this.#runningOf(join, cancellation);
      if (other === undefined || (runningId ?? other.Id) !== other.Id)
        throw new InterruptedError('joinedEnded');
      throw waitingFor(join);
    }
  }

  /** Watches the joined containers of a started one. Undefined if one has ended, or has new namespaces. */
  async watch(
    own: Docker.ContainerInspectInfo,
    cancellation: Cancellation,
  ): Promise<readonly Watch[] | undefined> {
    const watches: Watch[] = [];
    let isIntact = false;
    try {
      for (const join of this.#joins) {
        const named = await this.#inspect(own, join, cancellation);
        if (named === undefined) return undefined;
        watches.push(await this.#parts.events.watch(named.Name.replace(/^\//, '')));
        // It may have ended before the watch began.
        const state = (await this.#inspect(own, join, cancellation))?.State;
        if (state?.Running !== true) return undefined;
        if (Date.parse(state.StartedAt) > Date.parse(own.State.StartedAt)) return undefined;
      }
      isIntact = true;
      return watches;
    } finally {
      if (!isIntact) for (const watch of watches) watch.stop();
    }
  }
}
