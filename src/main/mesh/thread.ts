/**
 * The main side of the mesh thread. It keeps what the thread was sent, for a new thread after a crash. Connections
 * through the crashed thread are lost, and the ports reopen immediately.
 */
import { Caller, ifAnswered, threadStopped } from '../../shared/lanes/calls.ts';
import { identityMessage } from '../../shared/lanes/common.ts';
import {
  type FromMesh,
  type MeshCalls,
  type MeshPort,
  type MeshStop,
  type MeshThreadData,
  type OpenTask,
  STOP_GRACE_MS,
  type ToMesh,
} from '../../shared/lanes/mesh.ts';
import {
  type Bridge,
  type Gate,
  type NamedTask,
  namedTask,
} from '../../shared/model/named-tasks.ts';
import { type NeighbourTask, NetworkChanges, RouteChanges } from '../../shared/wire/gen/routes.ts';
import type { NodeIdentity } from '../ca/security-context.ts';
import type { Log } from '../log.ts';
import { ThreadPool } from '../threads/thread-pool.ts';
import type { Outlet } from '../threads/thread-options.ts';
import { workerEntry } from '../threads/entry.ts';
import { GatewayLink } from '../https/gateway-link.ts';
import { MeshTables } from './mesh-tables.ts';
import { PeerView } from './peer-view.ts';
import { wireGuardKeys } from './wireguard-keys.ts';

/** How long a task's stop waits for the thread to confirm a drain. */
const DRAIN_ANSWER_MS = 1000;
/** Time for the thread to stop, beyond the grace period of requests. */
const STOP_MS = 5000;
/** Includes the wait for the network's virtual IPs. */
const BRIDGE_ANSWER_MS = 15_000;

export type MeshThreadOptions = MeshThreadData & {
  readonly identity: () => NodeIdentity;
  readonly log: Log;
  /** What the node knew before its restart; empty unless given. */
  readonly tables?: MeshTables;
  /** Called with all of this node's ports when any has changed. */
  readonly onPorts: (ports: readonly MeshPort[]) => void;
};

const networksOf = ({ places }: NamedTask): readonly string[] =>
  places.map(({ networkId }) => networkId);

export class MeshThread {
  readonly #calls = new Caller<MeshCalls>({ send: (message) => this.#send(message) }, () =>
    threadStopped('mesh'),
  );
  readonly gateway = new GatewayLink((message) => this.#send(message), this.#calls);
  readonly peers: PeerView;
  readonly #options: MeshThreadOptions;
  readonly #pool: ThreadPool<ToMesh, FromMesh>;
  readonly #tables: MeshTables;
  readonly #open = new Map<string, OpenTask>();
  readonly #named = new Map<string, NamedTask>();
  readonly #bridges = new Map<string, Bridge>();
  readonly #probed = Promise.withResolvers<void>();
  readonly #listening = Promise.withResolvers<void>();
  #nftables = { canServeVirtualIps: false, problem: '' };
  #sidelined: ReadonlySet<string> = new Set();
  #port = 0;
  #areSourcesCurrent = false;

  constructor(options: MeshThreadOptions) {
    const { holdsOnRestart = false, runsContainers = false } = options;
    const { publish, listen, transferSocket, log } = options;
    this.#options = options;
    this.peers = new PeerView((message) => this.#send(message), log);
    this.#tables = options.tables ?? new MeshTables();
    const data: MeshThreadData = {
      holdsOnRestart,
      directory: options.directory,
      runsContainers,
      publish,
      listen,
      transferSocket,
    };
    this.#pool = new ThreadPool({
      name: 'mesh',
      entry: workerEntry('mesh'),
      threads: 1,
      log,
      data,
      onStart: (lane) => {
        this.#nftables = { ...this.#nftables, problem: '' };
        this.#feed(lane);
      },
      onMessages: (messages) => messages.forEach((message) => this.#handle(message)),
      onEnd: () => this.#calls.failAll(),
    });
  }

  async start(): Promise<void> {
    await this.#pool.start();
  }

  /** With a reason, requests in progress get time to finish. */
  async stop(reason?: MeshStop): Promise<void> {
    this.#listening.resolve();
    this.#probed.resolve();
    if (reason !== undefined) this.#send({ t: 'stopping', reason });
    await this.#pool.stop(STOP_GRACE_MS + STOP_MS);
  }

  /** Terminates the thread as a crash would: for tests. */
  async kill(): Promise<void> {
    await this.#pool.kill(0);
  }

  /** The mesh port, once it is known; 0 if the node does not listen on one. */
  async port(): Promise<number> {
    await this.#listening.promise;
    return this.#port;
  }

  /** `problem` is why some rules cannot be written; empty if all can. */
  async nftables(): Promise<{ canServeVirtualIps: boolean; problem: string }> {
    await this.#probed.promise;
    return this.#nftables;
  }

  /** The networks of one of this node's tasks. */
  networksOf(taskId: string): readonly string[] {
    const task = this.#named.get(taskId);
    return task === undefined ? [] : networksOf(task);
  }

  /** Resolves with whether the kernel had the virtual IPs of all earlier messages in time. */
  async applied(timeoutMs: number): Promise<boolean> {
    const applied = this.#calls.call('apply', undefined, { timeoutMs });
    return (await ifAnswered(applied.then(() => true))) ?? false;
  }

  /** Call when the identity has changed. */
  renew(): void {
    const identity = this.#options.identity();
    this.#send(identityMessage(identity));
    this.#send({ t: 'wireGuardKeys', keys: wireGuardKeys(identity.credentials.keyPem) });
  }

  routes(changes: RouteChanges): void {
    const before = this.#tables.portSource;
    this.#tables.mergeRoutes(changes);
    this.#send({ t: 'routes', message: RouteChanges.encode(changes) });
    if (before !== 'routes') this.#send({ t: 'portSource', source: 'routes' });
    if (changes.complete) this.setSourcesCurrent(changes.sources.length > 0);
  }

  setSourcesCurrent(isCurrent: boolean): void {
    this.#areSourcesCurrent = isCurrent;
    this.#send({ t: 'sourcesCurrent', isCurrent });
  }

  /** The node's manager sends no routes, as Docker's do not. */
  noRoutes(): void {
    this.#tables.noRoutes();
    this.#send({ t: 'portSource', source: this.#tables.portSource });
  }

  open(tasks: readonly OpenTask[]): void {
    for (const task of tasks) this.#open.set(task.taskId, task);
    this.#send({ t: 'open', tasks });
  }

  /** Whether the task is reachable through a published port or DNS. */
  isOpen(taskId: string): boolean {
    const isPublished = (this.#open.get(taskId)?.ports.length ?? 0) > 0;
    return isPublished || this.#named.get(taskId)?.isHealthy === true;
  }

  named(tasks: readonly NamedTask[]): void {
    for (const task of tasks) this.#named.set(task.taskId, task);
    this.#send(this.#namesMessage(tasks));
  }

  /** These tasks get no new connections, and names do not resolve to them, until the next call. */
  setSidelined(taskIds: readonly string[]): void {
    const before = this.#sidelined;
    this.#sidelined = new Set(taskIds);
    const flipped = [...before.symmetricDifference(this.#sidelined)];
    if (flipped.length === 0) return;
    this.#send({ t: 'sidelined', taskIds });
    const own = flipped.flatMap((id) => this.#named.get(id) ?? []);
    if (own.length > 0) this.#send(this.#namesMessage(own));
  }

  #namesMessage(tasks: readonly NamedTask[]): ToMesh {
    const shown = (task: NamedTask): NamedTask =>
      this.#sidelined.has(task.taskId) ? { ...task, isHealthy: false } : task;
    return { t: 'names', tasks: tasks.map(shown) };
  }

  restoreGates(gates: readonly Gate[]): void {
    this.#send({ t: 'restoredGates', gates });
  }

  /** All tasks of other nodes that have the same engine. */
  neighbours(tasks: readonly NeighbourTask[]): void {
    this.#tables.setNeighbours(tasks);
    this.#send({ t: 'neighbours', tasks: tasks.map(namedTask) });
  }

  /** The tasks of other hosts on this engine's networks. */
  networks(changes: NetworkChanges): void {
    this.#tables.mergeNetworks(changes);
    this.#send({ t: 'networks', message: NetworkChanges.encode(changes), isRestored: false });
  }

  /** Resolves with why DNS is not served on the bridge; empty if it is. */
  async bridge(bridge: Bridge): Promise<string> {
    this.#bridges.set(bridge.networkId, bridge);
    const problem = this.#calls.call('bridge', bridge, { timeoutMs: BRIDGE_ANSWER_MS });
    return (await ifAnswered(problem)) ?? 'the routing mesh does not respond';
  }

  /** The tasks get no new connections. Waits at most `waitMs` for them to respond on their open ones. */
  async drain(taskIds: readonly string[], waitMs: number): Promise<void> {
    const timeoutMs = DRAIN_ANSWER_MS + waitMs;
    await ifAnswered(this.#calls.call('drain', { taskIds, waitMs }, { timeoutMs }));
  }

  gone(taskIds: readonly string[]): void {
    const known = taskIds.filter((id) => {
      const wasNamed = this.#named.delete(id);
      return this.#open.delete(id) || wasNamed;
    });
    if (known.length > 0) this.#send({ t: 'gone', taskIds: known });
  }

  /** A message is lost while the thread restarts; `#feed` then sends the whole state. */
  #send(message: ToMesh): boolean {
    return this.#pool.lane(0)?.send(message) ?? false;
  }

  #feed(lane: Outlet<ToMesh>): void {
    this.renew();
    const { routes, machines, neighbours, portSource, areMachinesRestored } = this.#tables;
    lane.send({ t: 'portSource', source: portSource });
    if (routes.isLoaded) lane.send({ t: 'routes', message: routes.complete() });
    lane.send({ t: 'sourcesCurrent', isCurrent: this.#areSourcesCurrent });
    lane.send({ t: 'sidelined', taskIds: [...this.#sidelined] });
    lane.send({ t: 'open', tasks: [...this.#open.values()] });
    for (const message of this.gateway.restart()) lane.send(message);
    lane.send(this.peers.restart());
    lane.send(this.#namesMessage([...this.#named.values()]));
    lane.send({ t: 'neighbours', tasks: neighbours.map(namedTask) });
    lane.send({ t: 'networks', message: machines.complete(), isRestored: areMachinesRestored });
    const used = new Set([...this.#named.values()].flatMap(networksOf));
    for (const [networkId, bridge] of this.#bridges) {
      if (used.has(networkId)) void this.bridge(bridge);
      else this.#bridges.delete(networkId);
    }
  }

  #handle(message: FromMesh): void {
    switch (message.t) {
      case 'listening':
        this.#port = message.port;
        this.#listening.resolve();
        break;
      case 'ports':
        this.#options.onPorts(message.ports);
        break;
      case 'silentPaths':
        this.peers.receive(message.paths);
        break;
      case 'shed':
        this.gateway.onShed?.(message);
        break;
      case 'reply':
        this.#calls.receive(message);
        break;
      case 'virtualIps':
        this.#nftables = { ...this.#nftables, canServeVirtualIps: message.canServe };
        this.#probed.resolve();
        break;
      case 'nftables':
        this.#nftables = { ...this.#nftables, problem: message.problem };
        break;
    }
  }
}
