/** The daemon's side of the mesh thread. */
import assert from 'node:assert/strict';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { ifAnswered } from '../../../shared/lanes/calls.ts';
import { identityMessage } from '../../../shared/lanes/common.ts';
import type {
  FromMesh,
  MeshPort,
  MeshStop,
  MeshThreadData,
  OpenTask,
} from '../../../shared/lanes/mesh.ts';
import {
  type Bridge,
  type Gate,
  type NamedTask,
  namedTask,
} from '../../../shared/model/networks/named-tasks.ts';
import {
  type NeighbourTask,
  NetworkChanges,
  RouteChanges,
} from '../../../shared/wire/gen/routes.ts';
import type { NodeIdentity } from '../../cluster/ca/security-context.ts';
import type { Log } from '../../log.ts';
import { TrafficThreads } from '../traffic/threads.ts';
import type { Change } from '../traffic/state.ts';
import type { Traffic } from '../traffic/traffic.ts';
import { MeshTables } from './mesh-tables.ts';
import { PeerView } from './peer-view.ts';
import { wireGuardKeys } from './wireguard-keys.ts';

/** How long a task's stop waits for the thread to confirm a drain. */
const DRAIN_ANSWER_MS = 1000;
/** Includes the wait for the network's virtual IPs. */
const BRIDGE_ANSWER_MS = 15_000;

export type MeshThreadOptions = MeshThreadData & {
  readonly identity: () => NodeIdentity;
  readonly log: Log;
  /** By default, the threads run in this process. */
  readonly traffic?: Traffic | undefined;
  /** What the node knew before its restart; empty unless given. */
  readonly tables?: MeshTables;
  /** Called with all of this node's ports when any has changed. */
  readonly onPorts: (ports: readonly MeshPort[]) => void;
};

const networksOf = ({ places }: NamedTask): readonly string[] =>
  places.map(({ networkId }) => networkId);

export class MeshThread {
  readonly traffic: Traffic;
  readonly peers: PeerView;
  /** Why some containers cannot use the DNS server; empty if all can. */
  resolverProblem = '';
  readonly #options: MeshThreadOptions;
  readonly #tables: MeshTables;
  /** With their own health, also while they are sidelined. */
  readonly #named: Map<string, NamedTask>;
  readonly #probed = Promise.withResolvers<void>();
  readonly #listening = Promise.withResolvers<void>();
  #nftables = { canServeVirtualIps: false, problem: '' };
  #sidelined: ReadonlySet<string> = new Set();
  #port = 0;

  constructor(options: MeshThreadOptions) {
    const { identity: _, traffic, tables, onPorts, log, ...data } = options;
    this.#options = options;
    this.traffic = traffic ?? new TrafficThreads(data, log);
    this.peers = new PeerView((change) => this.#send(change), log);
    this.#tables = tables ?? new MeshTables();
    this.#named = new Map(this.traffic.state.named);
    this.traffic.listen(({ t, message }) => {
      if (message.t === 'ports') onPorts(message.ports);
      else if (t === 'fromMesh') this.#handle(message);
    });
    this.renew();
    // The tables of a process that already serves are newer than the saved ones (TRF4).
    if (!this.traffic.state.has('portSource')) this.#sendSavedTables();
  }

  start(): Promise<void> {
    return this.traffic.start();
  }

  /** With a reason, requests in progress get time to finish. */
  async stop(reason?: MeshStop): Promise<void> {
    this.#listening.resolve();
    this.#probed.resolve();
    await this.traffic.stop(reason);
  }

  /** Terminates the thread as a crash would: for tests. */
  async kill(): Promise<void> {
    assert(this.traffic instanceof TrafficThreads, 'the thread runs in another process');
    await this.traffic.kill('mesh');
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
    const applied = this.traffic.call('apply', undefined, { timeoutMs });
    return (await ifAnswered(applied.then(() => true))) ?? false;
  }

  /** Call when the identity has changed. */
  renew(): void {
    const identity = this.#options.identity();
    const message = identityMessage(identity);
    // A new identity makes the threads replace their sessions with other nodes.
    if (!deepEqual(message, this.traffic.state.latest('identity'))) this.#send(message);
    this.#send({ t: 'wireGuardKeys', keys: wireGuardKeys(identity.credentials.keyPem) });
  }

  routes(changes: RouteChanges): void {
    const before = this.traffic.state.latest('portSource')?.source;
    this.#tables.mergeRoutes(changes);
    this.#send({ t: 'routes', message: RouteChanges.encode(changes) });
    if (before !== 'routes') this.#send({ t: 'portSource', source: 'routes' });
    if (changes.complete) this.setSourcesCurrent(changes.sources.length > 0);
  }

  setSourcesCurrent(isCurrent: boolean): void {
    this.#send({ t: 'sourcesCurrent', isCurrent });
  }

  /** The node's manager sends no routes, as Docker's do not. */
  noRoutes(): void {
    this.#tables.noRoutes();
    this.#send({ t: 'portSource', source: this.#tables.portSource });
  }

  open(tasks: readonly OpenTask[]): void {
    this.#send({ t: 'open', tasks });
  }

  /** Whether the task is reachable through a published port or DNS. */
  isOpen(taskId: string): boolean {
    const isPublished = (this.traffic.state.open.get(taskId)?.ports.length ?? 0) > 0;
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

  #namesMessage(tasks: readonly NamedTask[]): Change {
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
    this.#send({ t: 'bridge', bridge });
    const problem = this.traffic.call('bridge', bridge, { timeoutMs: BRIDGE_ANSWER_MS });
    // A slow or restarted thread still gets the bridge, whereas a container would keep Docker's DNS for its whole life.
    return (await ifAnswered(problem)) ?? '';
  }

  /** The tasks get no new connections. Waits at most `waitMs` for them to respond on their open ones. */
  async drain(taskIds: readonly string[], waitMs: number): Promise<void> {
    const timeoutMs = DRAIN_ANSWER_MS + waitMs;
    await ifAnswered(this.traffic.call('drain', { taskIds, waitMs }, { timeoutMs }));
  }

  gone(taskIds: readonly string[]): void {
    const known = taskIds.filter((id) => {
      const wasNamed = this.#named.delete(id);
      return this.traffic.state.open.has(id) || wasNamed;
    });
    if (known.length > 0) this.#send({ t: 'gone', taskIds: known });
  }

  #send(change: Change): void {
    this.traffic.send(change);
  }

  #sendSavedTables(): void {
    const { routes, machines, neighbours, portSource, areMachinesRestored } = this.#tables;
    this.#send({ t: 'portSource', source: portSource });
    if (routes.isLoaded) this.#send({ t: 'routes', message: routes.complete() });
    this.#send({ t: 'neighbours', tasks: neighbours.map(namedTask) });
    this.#send({ t: 'networks', message: machines.complete(), isRestored: areMachinesRestored });
  }

  #handle(message: FromMesh): void {
    if (message.t === 'listening') {
      this.#port = message.port;
      this.#listening.resolve();
    } else if (message.t === 'virtualIps') {
      this.#nftables = { ...this.#nftables, canServeVirtualIps: message.canServe };
      this.#probed.resolve();
    } else if (message.t === 'nftables') {
      this.#nftables = { ...this.#nftables, problem: message.problem };
    } else if (message.t === 'resolver') this.resolverProblem = message.problem;
    else if (message.t === 'silentPaths') this.peers.receive(message.paths);
  }
}
