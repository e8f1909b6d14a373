/** The receiving half of the routing mesh: connects other nodes to the engine's tasks. It publishes no port. */
import { setTimeout as sleep } from 'node:timers/promises';
import type Docker from 'dockerode';
import { backoffMs } from '../../shared/kit/backoff.ts';
import { whyOf } from '../../shared/kit/why.ts';
import { type LogMessage, logMessage } from '../../shared/lanes/common.ts';
import type {
  CompanionThreadData,
  FromCompanion,
  PublishedTask,
  ToCompanion,
} from '../../shared/lanes/companion.ts';
import { targetsOf } from '../../shared/lanes/edge.ts';
import { STOP_GRACE_MS } from '../../shared/lanes/mesh.ts';
import { NO_PORT_OPTIONS } from '../../shared/model/networks/port-options.ts';
import { Backends } from '../../shared/host/peers/core/backends.ts';
import { Dialler } from '../../shared/host/peers/dial.ts';
import { PeerRequests } from '../../shared/host/peers/peer-requests.ts';
import { PeerServer, type ShownIdentity } from '../../shared/host/peers/peer-server.ts';
import { Peers } from '../../shared/host/peers/peers.ts';
import { hostLimits, PortLimits } from '../../shared/host/peers/port-limits.ts';
import { Traffic } from '../../shared/host/peers/traffic.ts';
import { addressOf } from '../../shared/host/docker/access.ts';
import { call } from '../../shared/host/docker/calls.ts';
import { runningContainer } from './task-container.ts';

/** The pause before a task's container is looked up again doubles. */
const RETRY = { firstMs: 250, maxMs: 30_000 } as const;

const LISTEN_RETRY_MS = 10_000;

type Listen = CompanionThreadData['listen'];

/** `host` is empty unless the task's container runs. */
type Served = { task: PublishedTask; host: string; readonly closed: AbortController };

export class EngineMesh {
  readonly #docker: Docker;
  readonly #listen: Listen;
  readonly #transferSocket: string | undefined;
  readonly #send: (message: FromCompanion | LogMessage) => void;
  readonly #backends = new Backends(() => '');
  readonly #dialler = new Dialler(this.#backends, new Peers(() => undefined));
  readonly #traffic = new Traffic();
  readonly #revoked = new Set<string>();
  readonly #tasks = new Map<string, Served>();
  readonly #requests = new PeerRequests();
  #hasRoutes = false;
  readonly #closing = new AbortController();
  #server: PeerServer | undefined;

  constructor(
    docker: Docker,
    listen: Listen,
    send: (message: FromCompanion | LogMessage) => void,
    transferSocket?: string,
  ) {
    this.#transferSocket = transferSocket;
    this.#docker = docker;
    this.#listen = listen;
    this.#send = send;
  }

  handle(message: Exclude<ToCompanion, { t: 'call' }>): void {
    switch (message.t) {
      case 'identity':
        if (this.#server === undefined) void this.#serve(message);
        else this.#server.renew(message);
        break;
      case 'revoked':
        for (const nodeId of message.nodeIds) this.#revoked.add(nodeId);
        break;
      case 'open':
        this.#open(message.task);
        break;
      case 'close':
        this.#tasks.get(message.taskId)?.closed.abort();
        this.#tasks.delete(message.taskId);
        this.#withdraw(message.taskId);
        break;
    }
  }

  /** Requests in progress get time to finish. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#server?.stopAccepting();
    await Promise.all([this.#traffic.finish(STOP_GRACE_MS), this.#requests.finish(STOP_GRACE_MS)]);
    for (const { closed } of this.#tasks.values()) closed.abort();
    this.#server?.close();
  }

  #open(task: PublishedTask): void {
    const known = this.#tasks.get(task.taskId);
    if (known !== undefined) {
      known.task = task;
      return this.#updateTargets();
    }
    const served = { task, host: '', closed: new AbortController() };
    this.#tasks.set(task.taskId, served);
    void this.#keepOpen(served);
  }

  async #serve(identity: ShownIdentity): Promise<void> {
    const limits = new PortLimits(hostLimits(), ({ serviceId, target }, text) =>
      this.#warn(text, { serviceId, target }),
    );
    const server = (this.#server = new PeerServer({
      identity,
      isRevoked: (nodeId) => this.#revoked.has(nodeId),
      reach: (destination) => this.#dialler.here(destination),
      requests: this.#requests,
      host: { limits, traffic: this.#traffic },
      transferSocket: this.#transferSocket,
    }));
    const { host, port } = this.#listen;
    const { signal } = this.#closing;
    for (let isFirst = true; !signal.aborted; isFirst = false) {
      try {
        return this.#send({ t: 'listening', port: await server.listen(host, port) });
      } catch (error) {
        if (isFirst) this.#cannotListen(error);
      }
      await sleep(LISTEN_RETRY_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  #cannotListen(error: unknown): void {
    const text = "cannot listen on the mesh port; retrying, and other nodes use the engine's ports";
    this.#warn(text, { error: whyOf(error) });
    this.#send({ t: 'listening', port: 0 });
  }

  /** The address is used only while the container runs, because the engine gives it to the next one. */
  async #keepOpen(served: Served): Promise<void> {
    const { taskId } = served.task;
    const { signal } = served.closed;
    for (let retries = 0; !signal.aborted; retries += 1) {
      try {
        const container = this.#docker.getContainer(await runningContainer(this.#docker, taskId));
        const host = await addressOf(this.#docker, await call(() => container.inspect()));
        signal.throwIfAborted();
        served.host = host;
        this.#offer(served);
        retries = 0;
        await call(() => container.wait({ abortSignal: signal }));
      } catch (error) {
        // Once per task, and not for one that has just exited.
        if (retries === 4 && !signal.aborted) {
          const text = "cannot reach a task; other nodes use the engine's published ports";
          this.#warn(text, { taskId, error: whyOf(error) });
        }
      }
      if (signal.aborted) return;
      served.host = '';
      this.#withdraw(taskId);
      await sleep(backoffMs(RETRY, retries), undefined, { signal }).catch(() => undefined);
    }
  }

  #offer({ task: { taskId, serviceId, ports }, host }: Served): void {
    const common = { host, published: 0, options: NO_PORT_OPTIONS };
    const local = ports.map((port) => ({ ...port, ...common, port: port.target }));
    this.#backends.open({ taskId, serviceId, ports: local });
    this.#updateTargets();
  }

  #withdraw(taskId: string): void {
    this.#backends.gone(taskId);
    this.#dialler.leave(taskId);
    this.#updateTargets();
  }

  #updateTargets(): void {
    const targets = [...this.#tasks.values()].flatMap(({ task, host }) =>
      targetsOf(task, { host, mapped: [] }, task.routed),
    );
    this.#hasRoutes ||= targets.length > 0;
    if (this.#hasRoutes) this.#requests.setTargets(targets);
  }

  #warn(text: string, fields: object): void {
    this.#send(logMessage('warn', text, fields));
  }
}
