/** Keeps a task starting until its routed ports accept connections (DOC95), and it listens and replies like its predecessor (DOC96). */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { isWorking, pageStatus, replyingPorts } from '../../../../shared/host/answers-requests.ts';
import { containerAddress } from '../../../../shared/host/docker/reach.ts';
import { type Listener, listenersOf, reachablePorts } from '../../../../shared/host/listening.ts';
import { FatalError, TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import { type Target, targetsOf } from '../../../../shared/lanes/edge.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { isLoopback } from '../../../../shared/model/nodes/engines.ts';
import {
  awaitedPorts,
  pagesOf,
  probeHostOf,
  startTimeoutMsOf,
} from '../../../../shared/model/readiness.ts';
import {
  type Succession,
  successionOf,
  UNLIKE_OLD_TASK,
  workingPortsOf,
} from '../../../../shared/model/services/succession.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { durationOf, durationText } from '../../../../shared/model/time.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { Inspected } from './named-container.ts';
import type { RunClock } from './run-clock.ts';

const POLL_MS = 100;
/** Each failed request may be an entry in the application's error reports. */
const ERROR_POLL_MS = 1000;
const CONNECT_MS = 1000;
/** A task that starts within this time never shows that it waits. Afterwards, its status changes at most this often. */
const REPORT_MS = 3000;
/** The engine's own proxy accepts every connection to a mapped port, and closes it if the container refuses. */
const PROXY_CLOSE_MS = 300;
const LISTENERS_SHOWN = 5;
const NO_WAIT = 'set "x-skein: { start_timeout: 0s }"';

/** What keeps a task from being ready. */
type Obstacle = {
  readonly port: number;
  readonly kind: 'route' | 'listener' | 'reply';
  /** The 5xx status of a reply that does not count. */
  readonly status?: number | undefined;
};

export type ReadinessOptions = {
  readonly clock: Pick<RunClock, 'now'>;
  /** Whether this host can connect to the addresses of containers. */
  readonly reachesContainers: () => Promise<boolean>;
  readonly listenersOf?: typeof listenersOf;
  readonly replyingPorts?: typeof replyingPorts;
  readonly pageStatus?: typeof pageStatus;
};

const accepts = ({ host, port }: Target, isMapped: boolean): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ host, port, timeout: CONNECT_MS });
    const finish = (isOpen: boolean): void => {
      socket.destroy();
      resolve(isOpen);
    };
    socket.on('connect', () => (isMapped ? socket.setTimeout(PROXY_CLOSE_MS) : finish(true)));
    socket.on('timeout', () => finish(!socket.connecting)).on('data', () => finish(true));
    socket.on('error', () => finish(false)).on('end', () => finish(false));
  });

/** What the container listens on instead of the port, and the fix if that shows one. */
function listenersText({ port, kind }: Obstacle, listeners: readonly Listener[]): string {
  if (listeners.length === 0) return '; the container listens on no port';
  const onPort = listeners.filter((each) => each.port === port);
  const names = (onPort.length > 0 ? onPort : listeners).map((each) => `${each.host}:${each.port}`);
  const shown = `; the container listens on ${[...new Set(names)].toSorted().slice(0, LISTENERS_SHOWN).join(', ')}`;
  if (onPort.length === 0) return kind === 'route' ? `${shown}, so check the route's port` : shown;
  return onPort.some(({ host }) => host === '0.0.0.0')
    ? `${shown}, so check the host's firewall`
    : `${shown} only, and must listen on 0.0.0.0`;
}

export class Readiness {
  readonly #task: Task;
  readonly #options: Required<ReadinessOptions>;
  readonly #succession: Succession | undefined;
  readonly #timeoutMs: number;
  readonly #sinceMs: number;
  #reportAtMs: number;
  #reported = '';
  #hasReadListeners = false;
  #reachesContainers: boolean | undefined;

  /** The start timeout begins now. */
  constructor(task: Task, options: ReadinessOptions) {
    this.#task = task;
    this.#options = { listenersOf, replyingPorts, pageStatus, ...options };
    this.#timeoutMs = startTimeoutMsOf(task.serviceAnnotations.labels);
    const label = (key: string) => task.annotations.labels[key];
    this.#succession = this.#timeoutMs === 0 ? undefined : successionOf({ label });
    this.#sinceMs = options.clock.now();
    this.#reportAtMs = this.#sinceMs + REPORT_MS;
  }

  /** With Swarm's defaults, a health check replaces the test of the ports. */
  hasPortsToTest(hasHealthCheck: boolean): boolean {
    const { serviceAnnotations } = this.#task;
    if (hasHealthCheck && !hasComposeDefaults(serviceAnnotations)) return false;
    return this.#succession !== undefined || awaitedPorts(serviceAnnotations.labels).length > 0;
  }

  /**
   * Tests the ports of a running container once, and pauses unless the wait is over.
   *
   * @throws TemporaryError with a new text for the task's status; FatalError after the start timeout
   */
  async poll(found: Inspected): Promise<boolean> {
    const obstacle = (await this.#closedRoute(found)) ?? (await this.#unmetSuccession(found));
    if (obstacle === undefined) return true;
    const nowMs = this.#options.clock.now();
    if (nowMs >= this.#sinceMs + this.#timeoutMs) {
      if (obstacle.kind !== 'route' && this.#succession?.isRequired !== true) return true;
      throw new FatalError(this.#failure(obstacle, await this.#detail(obstacle, found)));
    }
    if (nowMs >= this.#reportAtMs) {
      this.#reportAtMs = nowMs + REPORT_MS;
      const awaited = obstacle.kind === 'reply' ? 'reply to a request' : 'accept connections';
      const text = `${CAUSE_WORDS.port}${obstacle.port} to ${awaited}${await this.#detail(obstacle, found)}`;
      if (text !== this.#reported) throw new TemporaryError((this.#reported = text));
    }
    await sleep(obstacle.status === undefined ? POLL_MS : ERROR_POLL_MS);
    return false;
  }

  /** Connects where the proxy would. */
  async #closedRoute(found: Inspected): Promise<Obstacle | undefined> {
    const { id: taskId, serviceId, serviceAnnotations } = this.#task;
    const address = containerAddress(found);
    const ports = awaitedPorts(serviceAnnotations.labels);
    for (const each of targetsOf({ taskId, serviceId }, address, ports)) {
      if (!(await accepts(each, each.host !== address.host)))
        return { port: each.target, kind: 'route' };
    }
    return undefined;
  }

  async #unmetSuccession(found: Inspected): Promise<Obstacle | undefined> {
    const { host } = containerAddress(found);
    // Without a network of its own, the listeners are those of the host or of another task.
    if (this.#succession === undefined || host === '' || isLoopback(host)) return undefined;
    const { ports, httpPorts, isAnywhere } = this.#succession;
    const open = await this.#openPorts(found, ports);
    const closed = ports.find((port) => !open.includes(port));
    if (closed !== undefined && (!isAnywhere || open.length === 0))
      return { port: closed, kind: 'listener' };
    const workingPorts = workingPortsOf(this.#task.annotations.labels);
    if (httpPorts.length + workingPorts.length === 0) return undefined;
    this.#reachesContainers ??= await this.#options.reachesContainers();
    if (!this.#reachesContainers) return undefined;
    // Some servers listen before they load the application.
    const site = probeHostOf(this.#task.serviceAnnotations.labels);
    const replying = await this.#options.replyingPorts(host, isAnywhere ? open : httpPorts, site);
    const silent = httpPorts.find((port) => !replying.includes(port));
    if (silent === undefined || (isAnywhere && replying.length > 0))
      return this.#failingPage(host, workingPorts);
    return { port: silent, kind: open.includes(silent) ? 'reply' : 'listener' };
  }

  async #failingPage(host: string, ports: readonly number[]): Promise<Obstacle | undefined> {
    for (const page of pagesOf(this.#task.serviceAnnotations.labels)) {
      if (!ports.includes(page.port)) continue;
      const status = await this.#options.pageStatus(host, page);
      if (!isWorking(status)) return { port: page.port, kind: 'reply', status };
    }
    return undefined;
  }

  /** @param assumed the result on a node that cannot read the sockets of containers */
  async #openPorts({ Id, State }: Inspected, assumed: readonly number[]) {
    const listeners = await this.#options.listenersOf(Id, State.Pid);
    this.#hasReadListeners ||= listeners !== undefined;
    // The sockets of a container that has just exited cannot be read either, and the engine reports the exit later.
    const mayHaveExited =
      this.#hasReadListeners || this.#options.clock.now() < this.#sinceMs + REPORT_MS;
    return mayHaveExited ? reachablePorts(listeners ?? []) : assumed;
  }

  async #detail(obstacle: Obstacle, { Id, State, HostConfig }: Inspected): Promise<string> {
    if (obstacle.status !== undefined)
      return ` without an error; it answers ${obstacle.status}, ${UNLIKE_OLD_TASK}`;
    if (obstacle.kind === 'reply' || HostConfig.NetworkMode === 'host') return '';
    const listeners = await this.#options.listenersOf(Id, State.Pid);
    return listeners === undefined ? '' : listenersText(obstacle, listeners);
  }

  #failure({ port, kind, status }: Obstacle, detail: string): string {
    const failed = kind === 'reply' ? 'replied to no HTTP request' : 'accepted no connection';
    const limit = `${durationText(durationOf(this.#timeoutMs))} (x-skein.start_timeout)`;
    if (status !== undefined)
      return `${CAUSE_WORDS.startTimeout}port ${port} still answers ${status} after ${limit}, ${UNLIKE_OLD_TASK}`;
    const text = `${CAUSE_WORDS.startTimeout}port ${port} ${failed} within ${limit}${detail}`;
    if (kind === 'route') return text;
    const fix = this.#succession?.isAnywhere
      ? NO_WAIT
      : `remove the port from the file, or ${NO_WAIT}`;
    return `${text}; the previous task served this port, so if the change is intended, ${fix}`;
  }
}
