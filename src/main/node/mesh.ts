/**
 * The main side of the mesh thread: keeps what the thread was told, and tells its successor all of it
 * when it dies. Connections that went through a dead thread are lost; ports answer again at once.
 */
import {
  type FromMesh,
  type MeshPort,
  type MeshStop,
  type MeshThreadData,
  type OpenTask,
  STOP_GRACE_MS,
  type ToMesh,
} from '../../shared/lanes/mesh.ts';
import type { Bridge, NamedTask } from '../../shared/model/named-tasks.ts';
import { type NeighbourTask, NetworkChanges, RouteChanges } from '../../shared/wire/gen/routes.ts';
import type { NodeIdentity } from '../ca/security-context.ts';
import type { Log } from '../log.ts';
import { ThreadPool } from '../threads/thread-pool.ts';
import type { Outlet } from '../threads/thread-options.ts';
import { workerEntry } from '../threads/entry.ts';
import { GatewayLink } from './edge/gateway-link.ts';
import { MeshTables } from './mesh-tables.ts';
import { wireGuardKeys } from './wireguard-keys.ts';

/** How long the end of a task may wait for the thread's word. */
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
  /** All ports of this node, when something about them changed. */
  readonly onPorts: (ports: readonly MeshPort[]) => void;
};

const networksOf = ({ places }: NamedTask): readonly string[] =>
  places.map(({ networkId }) => networkId);

const neighbour = ({ id, healthy, places }: NeighbourTask): NamedTask => ({
  taskId: id,
  isHealthy: healthy,
  places,
});

export class MeshThread {
  readonly gateway = new GatewayLink((message) => this.#send(message));
  readonly #options: MeshThreadOptions;
  readonly #engine: ThreadPool<ToMesh, FromMesh>;
  readonly #tables: MeshTables;
  readonly #open = new Map<string, OpenTask>();
  readonly #named = new Map<string, NamedTask>();
  readonly #bridges = new Map<string, Bridge>();
  readonly #draining = new Map<number, () => void>();
  readonly #bridging = new Map<number, (problem: string) => void>();
  readonly #applying = new Map<number, () => void>();
  readonly #probed = Promise.withResolvers<void>();
  readonly #listening = Promise.withResolvers<void>();
  #nftables = { canServeVirtualIps: false, problem: '' };
  #request = 0;
  #port = 0;

  constructor(options: MeshThreadOptions) {
    const { holdsOnRestart = false, runsContainers = false } = options;
    const { publish, listen, transferSocket, log } = options;
    this.#options = options;
    this.#tables = options.tables ?? new MeshTables();
    const data: MeshThreadData = {
      holdsOnRestart,
      runsContainers,
      publish,
      listen,
      transferSocket,
    };
    this.#engine = new ThreadPool({
      name: 'mesh',
      entry: workerEntry('mesh'),
      threads: 1,
      log,
      data,
      onStart: (lane) => {
        this.#nftables = { ...this.#nftables, problem: '' };
        this.#feed(lane);
      },
      onMessages: (messages) => messages.forEach((message) => this.#take(message)),
    });
  }

  async start(): Promise<void> {
    await this.#engine.start();
  }

  /** With a reason, requests in progress get time to finish. */
  async stop(reason?: MeshStop): Promise<void> {
    this.#listening.resolve();
    this.#probed.resolve();
    if (reason !== undefined) this.#send({ t: 'stopping', reason });
    await this.#engine.stop(STOP_GRACE_MS + STOP_MS);
    this.gateway.release();
  }

  /** Terminates the thread as it stands, as a crash would: for tests. */
  async kill(): Promise<void> {
    await this.#engine.kill(0);
  }

  /** Where other nodes reach this one's tasks, once it is known; 0 when they do not. */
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
    this.#request += 1;
    const request = this.#request;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const timer = setTimeout(() => resolve(false), timeoutMs).unref();
    this.#applying.set(request, () => resolve(true));
    this.#send({ t: 'apply', request });
    const isApplied = await promise;
    clearTimeout(timer);
    this.#applying.delete(request);
    return isApplied;
  }

  /** This node has another certificate. */
  renew(): void {
    this.#send(this.#identity());
    this.#send(this.#wireGuardKeys());
  }

  routes(changes: RouteChanges): void {
    const before = this.#tables.portSource;
    this.#tables.mergeRoutes(changes);
    this.#send({ t: 'routes', message: RouteChanges.encode(changes) });
    if (before !== 'routes') this.#send({ t: 'portSource', source: 'routes' });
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

  /** Whether the task is found: by a published port, or by name. */
  isOpen(taskId: string): boolean {
    return this.#open.has(taskId) || this.#named.get(taskId)?.isHealthy === true;
  }

  named(tasks: readonly NamedTask[]): void {
    for (const task of tasks) this.#named.set(task.taskId, task);
    this.#send({ t: 'names', tasks });
  }

  /** All tasks of other nodes that have the same engine. */
  neighbours(tasks: readonly NeighbourTask[]): void {
    this.#tables.setNeighbours(tasks);
    this.#send({ t: 'neighbours', tasks: tasks.map(neighbour) });
  }

  /** Who is on the networks of this engine on other machines. */
  networks(changes: NetworkChanges): void {
    this.#tables.mergeNetworks(changes);
    this.#send({ t: 'networks', message: NetworkChanges.encode(changes), isRestored: false });
  }

  /** Resolves with why names are not answered there; with an empty text when they are. */
  async bridge(bridge: Bridge): Promise<string> {
    this.#bridges.set(bridge.networkId, bridge);
    this.#request += 1;
    const request = this.#request;
    const { promise, resolve } = Promise.withResolvers<string>();
    const timer = setTimeout(() => resolve('the routing mesh does not respond'), BRIDGE_ANSWER_MS);
    this.#bridging.set(request, resolve);
    this.#send({ t: 'bridge', request, bridge });
    const problem = await promise;
    clearTimeout(timer);
    this.#bridging.delete(request);
    return problem;
  }

  /**
   * Resolves when none of the tasks gets another connection here, and those that they have are answered, be
   * it with a first word; the latter for so long at most.
   */
  async drain(taskIds: readonly string[], waitMs: number): Promise<void> {
    this.#request += 1;
    const request = this.#request;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, DRAIN_ANSWER_MS + waitMs);
    this.#draining.set(request, resolve);
    this.#send({ t: 'drain', request, taskIds, waitMs });
    await promise;
    clearTimeout(timer);
    this.#draining.delete(request);
  }

  gone(taskIds: readonly string[]): void {
    const known = taskIds.filter((id) => {
      const wasNamed = this.#named.delete(id);
      return this.#open.delete(id) || wasNamed;
    });
    if (known.length > 0) this.#send({ t: 'gone', taskIds: known });
  }

  #send(message: ToMesh): void {
    // A thread that has just died is fed everything anew.
    this.#engine.lane(0)?.send(message);
  }

  #identity(): ToMesh {
    const { nodeId, organization, credentials } = this.#options.identity();
    const { certificatePem: certificate, keyPem: key, rootPem: root } = credentials;
    return { t: 'identity', nodeId, clusterId: organization, certificate, key, root };
  }

  #wireGuardKeys(): ToMesh {
    return { t: 'wireGuardKeys', keys: wireGuardKeys(this.#options.identity().credentials.keyPem) };
  }

  #feed(lane: Outlet<ToMesh>): void {
    lane.send(this.#identity());
    lane.send(this.#wireGuardKeys());
    const { routes, machines, neighbours, portSource, areMachinesRestored } = this.#tables;
    lane.send({ t: 'portSource', source: portSource });
    if (routes.isLoaded) lane.send({ t: 'routes', message: routes.complete() });
    lane.send({ t: 'open', tasks: [...this.#open.values()] });
    for (const message of this.gateway.restart()) lane.send(message);
    lane.send({ t: 'names', tasks: [...this.#named.values()] });
    lane.send({ t: 'neighbours', tasks: neighbours.map(neighbour) });
    lane.send({ t: 'networks', message: machines.complete(), isRestored: areMachinesRestored });
    const used = new Set([...this.#named.values()].flatMap(networksOf));
    for (const [networkId, bridge] of this.#bridges) {
      if (used.has(networkId)) lane.send({ t: 'bridge', request: 0, bridge });
      else this.#bridges.delete(networkId);
    }
  }

  #take(message: FromMesh): void {
    const { log, onPorts } = this.#options;
    switch (message.t) {
      case 'listening':
        this.#port = message.port;
        this.#listening.resolve();
        break;
      case 'ports':
        onPorts(message.ports);
        break;
      case 'drained':
        this.#draining.get(message.request)?.();
        break;
      case 'finished':
        this.gateway.handle(message);
        break;
      case 'applied':
        this.#applying.get(message.request)?.();
        break;
      case 'virtualIps':
        this.#nftables = { ...this.#nftables, canServeVirtualIps: message.canServe };
        this.#probed.resolve();
        break;
      case 'nftables':
        this.#nftables = { ...this.#nftables, problem: message.problem };
        break;
      case 'bridged':
        this.#bridging.get(message.request)?.(message.problem);
        break;
      case 'said':
        log[message.level](Object.fromEntries(message.fields), message.text);
        break;
    }
  }
}
