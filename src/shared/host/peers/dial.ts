/** Connects to a task anywhere in the cluster (MSH1 to MSH3). */
import type { Duplex } from 'node:stream';
import { PortConfigProtocol } from '../../wire/gen/types.ts';
import { CompanionPaths } from './companion-paths.ts';
import { choose, Suspects } from './core/choose.ts';
import { LEASE_SECONDS } from './core/restart-rules.ts';
import type { Destination, ServedPort, Backend, Backends } from './core/backends.ts';
import { Hold, HOLD_MS } from './hold.ts';
import { PendingConnections } from './pending-connections.ts';
import { datagramStream } from './datagrams.ts';
import type { Peer, Peers } from './peers.ts';
import { TaskSocket } from './task-socket.ts';

const CONNECT_MS = 1000;
const KEEPALIVE_MS = 60_000;

/** Undefined if the connection fails or exceeds `CONNECT_MS`. */
function reach(socket: TaskSocket, host: string, port: number): Promise<Duplex | undefined> {
  return new Promise((resolve) => {
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEPALIVE_MS);
    socket.connect({ host, port });
    const timer = setTimeout(() => socket.destroy(), CONNECT_MS);
    socket.on('error', () => socket.destroy());
    socket.once('connect', () => {
      clearTimeout(timer);
      resolve(socket);
    });
    socket.once('close', () => {
      clearTimeout(timer);
      resolve(undefined);
    });
  });
}

/** Gets the result of each connection to a local task. */
type OnDialled = (taskId: string, destination: Destination, isAccepted: boolean) => void;

export class Dialler {
  readonly #onDialled: OnDialled | undefined;
  readonly #backends: Backends;
  readonly #peers: Peers;
  readonly #companions: CompanionPaths;
  readonly #suspects = new Suspects();
  readonly #holds = new Map<string, Hold>();
  /** UDP streams by task. UDP does not signal that a task has stopped, so `leave` closes them. */
  readonly #datagrams = new Map<string, Set<Duplex>>();
  readonly #pending = new PendingConnections();
  #turn = 0;
  #isEnded = false;

  constructor(backends: Backends, peers: Peers, onDialled?: OnDialled) {
    this.#onDialled = onDialled;
    this.#backends = backends;
    this.#peers = peers;
    this.#companions = new CompanionPaths(peers);
  }

  /** Retries the held connections. Call when the tasks have changed. */
  retry(): void {
    for (const hold of this.#holds.values()) hold.release();
  }

  /** Moves this task's UDP clients to other tasks. */
  leave(taskId: string): void {
    for (const stream of this.#datagrams.get(taskId) ?? []) stream.destroy();
  }

  /** Resolves when these tasks have responded on all their connections, or after `withinMs`. */
  answered(taskIds: readonly string[], withinMs: number): Promise<void> {
    return this.#pending.over(taskIds, withinMs);
  }

  end(): void {
    this.#isEnded = true;
    for (const hold of this.#holds.values()) hold.end();
  }

  /**
   * Connects to any task of the service; undefined if none accepts in time.
   * @param mayWait called before the connection is held
   */
  async anywhere(
    port: ServedPort & Destination,
    mayWait: () => boolean,
  ): Promise<Duplex | undefined> {
    const holdMs = port.holdSeconds === 0 ? HOLD_MS : port.holdSeconds * 1000;
    const startMs = performance.now();
    for (;;) {
      const found = await this.#try(() => this.#backends.everywhere(port), port, port.localFirst);
      const hold = this.#holds.get(port.serviceId);
      if (found !== undefined) {
        hold?.release();
        return found;
      }
      const isRestart = port.holdSeconds === 0 && this.#awaitsRestart(port);
      const untilMs = startMs + (isRestart ? LEASE_SECONDS * 1000 : holdMs);
      if (this.#isEnded || !mayWait() || !(await this.#wait(port.serviceId, untilMs)))
        return undefined;
    }
  }

  /** Whether the leader counts a task on a node that is down, or on this one before it has found the task again. */
  #awaitsRestart(port: ServedPort): boolean {
    const isDown = (backend: Backend): boolean =>
      backend.to === 'peer' && !this.#peers.isConnected(backend.address);
    return (
      this.#backends.lacksOwnTasks(port.serviceId) || this.#backends.everywhere(port).some(isDown)
    );
  }

  /** Connects to a local task on behalf of another node, which tries elsewhere if this fails. */
  async here(destination: Destination): Promise<Duplex | undefined> {
    return this.#try(() => this.#backends.here(destination), destination, false);
  }

  async #wait(serviceId: string, untilMs: number): Promise<boolean> {
    const hold = this.#holds.get(serviceId) ?? new Hold();
    this.#holds.set(serviceId, hold);
    const mayTry = await hold.wait(untilMs);
    if (hold.size === 0) this.#holds.delete(serviceId);
    return mayTry;
  }

  async #try(
    currentBackends: () => readonly Backend[],
    destination: Destination,
    localFirst: boolean,
  ): Promise<Duplex | undefined> {
    const tried = new Set<string>();
    this.#turn += 1;
    for (;;) {
      const question = { backends: currentBackends(), tried, suspects: this.#suspects, localFirst };
      const { silent } = this.#peers;
      const backend = choose({ ...question, silent, turn: this.#turn, nowMs: performance.now() });
      if (backend === undefined) return undefined;
      tried.add(backend.key);
      const found = await this.#go(backend, destination);
      if (backend.to === 'task') this.#onDialled?.(backend.key, destination, found !== undefined);
      if (found === undefined) this.#suspects.mark(backend.key, performance.now());
      else this.#suspects.clear(backend.key);
      if (found !== undefined) return found;
    }
  }

  #go(backend: Backend, destination: Destination): Promise<Duplex | undefined> {
    if (backend.to === 'peer') {
      return this.#peers.reach({ nodeId: backend.key, address: backend.address }, destination);
    }
    if (backend.to === 'task' || backend.companion === undefined) {
      return this.#direct(backend, destination);
    }
    const peer = { nodeId: backend.key, address: backend.companion };
    return this.#toEquipped(peer, () => this.#direct(backend, destination), destination);
  }

  /** Connects through an engine or its companion, with the other as the fallback (MSH20). */
  async #toEquipped(
    peer: Peer,
    viaEngine: () => Promise<Duplex | undefined>,
    destination: Destination,
  ): Promise<Duplex | undefined> {
    if (!this.#companions.isPreferred(peer, performance.now())) {
      return (await viaEngine()) ?? (await this.#peers.reach(peer, destination));
    }
    const found = await this.#peers.reach(peer, destination);
    if (found === undefined) this.#companions.failed(peer, performance.now());
    return found ?? (await viaEngine());
  }

  #direct(
    backend: Exclude<Backend, { to: 'peer' }>,
    destination: Destination,
  ): Promise<Duplex | undefined> {
    const isUdp = destination.protocol === PortConfigProtocol.UDP;
    if (isUdp) return this.#datagram(backend);
    const socket = TaskSocket.make();
    if (backend.to === 'task') this.#pending.add(backend.key, socket.answered);
    return reach(socket, backend.host, backend.port);
  }

  async #datagram({
    key,
    host,
    port,
  }: Exclude<Backend, { to: 'peer' }>): Promise<Duplex | undefined> {
    const stream = await datagramStream(host, port);
    if (stream === undefined) return undefined;
    const all = this.#datagrams.get(key) ?? new Set();
    this.#datagrams.set(key, all.add(stream));
    stream.once('close', () => {
      all.delete(stream);
      if (all.size === 0) this.#datagrams.delete(key);
    });
    return stream;
  }
}
