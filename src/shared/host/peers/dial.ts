/** Connects to a task anywhere in the cluster (MSH1 to MSH3). */
import type { Duplex } from 'node:stream';
import { ioTimeout } from '../../kit/io-timeout.ts';
import { PortConfigProtocol } from '../../wire/gen/types.ts';
import type { Endpoint } from '../conntrack.ts';
import { reset } from '../socket-options.ts';
import { BridgeSubnets } from '../bridge-addresses.ts';
import { connectAs, natProblem, repliesReturn, type Visit } from './client-address.ts';
import { CompanionPaths } from './companion-paths.ts';
import { choose, Suspects } from './core/choose.ts';
import type { Destination, ServedPort, Backend, Backends } from './core/backends.ts';
import { Hold, HOLD_MS } from './hold.ts';
import { PendingConnections } from './pending-connections.ts';
import { datagramStream } from './datagrams.ts';
import { pathOf, type Peer, type Peers } from './peers.ts';
import { TaskSocket } from './task-socket.ts';

const CONNECT_MS = 1000;
/** How long a connection waits for a task whose node is restarting. */
const RESTART_HOLD_MS = 30_000;
const KEEPALIVE_MS = 60_000;
/** To one task, if it has not seen the client's address. */
const HANDSHAKES = 2;
const NO_DATA = Buffer.alloc(0);

/**
 * Undefined if the connection fails or exceeds `CONNECT_MS`.
 * @param to undefined if the socket's handshake has begun
 */
function reach(socket: TaskSocket, to?: Endpoint): Promise<Duplex | undefined> {
  return new Promise((resolve) => {
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEPALIVE_MS);
    const cancel = ioTimeout(CONNECT_MS, () => (to ? socket.destroy() : reset(socket)));
    const finish = (error?: Error | null): void => {
      cancel();
      resolve(error || socket.destroyed ? undefined : socket);
    };
    socket.on('error', () => socket.destroy());
    socket.on('close', () => finish());
    // A write without data completes when the handshake has.
    if (to === undefined) socket.write(NO_DATA, finish);
    else socket.connect({ host: to.address, port: to.port }, finish);
  });
}

type Direct = Exclude<Backend, { to: 'peer' }>;

/** Where to connect, and in whose name if the task can see the client's address there (MSH42). */
function targetOf(
  backend: Direct,
  { client }: Destination,
  onError: Visit['onError'],
  bridges: BridgeSubnets,
): { to: Endpoint; visit?: Visit } {
  const { host, port } = backend;
  const path = backend.to === 'task' ? backend.returnPath : undefined;
  if (!client || !path || !repliesReturn(client, path) || natProblem() !== '')
    return { to: { address: host, port } };
  // Docker drops a packet from one bridge to a container on another before conntrack can translate it back.
  if (bridges.has(client.address)) return { to: { address: host, port } };
  return { to: { address: path.host, port }, visit: { client, gateway: path.gateway, onError } };
}

/** Gets the result of each connection to a local task. */
type OnDialled = (taskId: string, destination: Destination, isAccepted: boolean) => void;

export class Dialler {
  /** Gets the cause when this host cannot start a connection to a task. */
  onError: Visit['onError'] = () => undefined;
  readonly #onDialled: OnDialled | undefined;
  readonly #backends: Backends;
  readonly #bridges = new BridgeSubnets();
  readonly #peers: Peers;
  readonly #companions: CompanionPaths;
  readonly #suspects = new Suspects();
  /** By port: a task may accept on one port and refuse on another. */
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
    for (const hold of this.#holds.values()) hold.retryOldest();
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
    this.#bridges.close();
    this.#isEnded = true;
    for (const hold of this.#holds.values()) hold.end();
  }

  /**
   * Connects to any task of the service; undefined if none accepts in time.
   * @param mayWait called before the connection is held, and before each further try
   */
  async anywhere(
    port: ServedPort & Destination,
    mayWait: () => boolean,
  ): Promise<Duplex | undefined> {
    const holdMs = port.holdSeconds === 0 ? HOLD_MS : port.holdSeconds * 1000;
    const startMs = performance.now();
    const key = pathOf(port);
    const backends = (): readonly Backend[] => this.#backends.everywhere(port);
    for (;;) {
      const found = await this.#try(backends, port, port.localFirst);
      if (found !== undefined) {
        this.#holds.get(key)?.release();
        return found;
      }
      const isRestart = port.holdSeconds === 0 && this.#awaitsRestart(port);
      const untilMs = startMs + (isRestart ? RESTART_HOLD_MS : holdMs);
      const isOver = this.#isEnded || performance.now() >= untilMs;
      if (isOver || !mayWait() || !(await this.#wait(key, untilMs))) return undefined;
      if (!mayWait()) {
        this.#holds.get(key)?.retryOldest();
        return undefined;
      }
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

  async #wait(key: string, untilMs: number): Promise<boolean> {
    const mayTry = await this.#holds.getOrInsertComputed(key, () => new Hold()).wait(untilMs);
    if (this.#holds.get(key)?.size === 0) this.#holds.delete(key);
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
      const backend = choose({
        backends: currentBackends(),
        tried,
        suspects: this.#suspects,
        silent: this.#peers.silent,
        localFirst,
        turn: this.#turn,
        nowMs: performance.now(),
      });
      if (backend === undefined) return undefined;
      tried.add(backend.key);
      const found = await this.#go(backend, destination, currentBackends);
      if (backend.to === 'task') this.#onDialled?.(backend.key, destination, found !== undefined);
      if (found === undefined) this.#suspects.mark(backend.key, performance.now());
      else this.#suspects.clear(backend.key);
      if (found !== undefined) return found;
    }
  }

  /** Whether the node is still a backend, and no other responds (PEER7). */
  #isOnlyBackend(nodeId: string, backends: readonly Backend[]): boolean {
    const others = backends.filter(({ key }) => key !== nodeId);
    return (
      others.length < backends.length && others.every(({ key }) => this.#peers.silent.has(key))
    );
  }

  #go(
    backend: Backend,
    destination: Destination,
    currentBackends: () => readonly Backend[],
  ): Promise<Duplex | undefined> {
    if (backend.to === 'peer') {
      const { key: nodeId, address } = backend;
      // A UDP client loses nothing by a new stream, which works sooner.
      const isNeeded = (): boolean =>
        destination.protocol !== PortConfigProtocol.UDP &&
        this.#isOnlyBackend(nodeId, currentBackends());
      return this.#peers.reach({ nodeId, address }, destination, isNeeded);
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

  /** An error fails the attempt. A client that could cause one must not get a private address by it (MSH43). */
  async #direct(backend: Direct, destination: Destination): Promise<Duplex | undefined> {
    const { to, visit } = targetOf(backend, destination, this.onError, this.#bridges);
    try {
      if (destination.protocol === PortConfigProtocol.UDP)
        return this.#track(backend.key, await datagramStream(to, visit));
      return await this.#connect(backend, to, visit);
    } catch (error) {
      this.onError(error);
      return undefined;
    }
  }

  async #connect(backend: Direct, to: Endpoint, visit?: Visit): Promise<Duplex | undefined> {
    for (let attempt = 0; attempt < HANDSHAKES; attempt += 1) {
      const handshake = visit && connectAs(visit, to);
      const socket = TaskSocket.make(handshake?.fd);
      if (backend.to === 'task') this.#pending.add(backend.key, socket.answered);
      if (handshake === undefined) return reach(socket, to);
      const isOpen = (await reach(socket)) !== undefined;
      let isUsable = false;
      try {
        isUsable = isOpen && handshake.isTranslated();
      } finally {
        // After a FIN the task would answer, and its answer would find no entry.
        if (!isUsable) reset(socket);
      }
      if (isUsable) return socket;
      handshake.undo();
      if (!isOpen) break;
    }
    return undefined;
  }

  #track(key: string, stream: Duplex | undefined): Duplex | undefined {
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
