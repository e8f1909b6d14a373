/**
 * The mesh as a part of its node. It receives local tasks from their controllers and routes from the leader,
 * and lets a task stop only when it gets no new connections.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { abortable } from '../../../shared/kit/abortable.ts';
import { hostPort } from '../../../shared/kit/host-port.ts';
import type { EdgeThreadData } from '../../../shared/lanes/edge.ts';
import {
  FOLLOWING_MS,
  type MeshPort,
  type MeshStop,
  type OpenTask,
} from '../../../shared/lanes/mesh.ts';
import type { Bridge, Gate, NamedTask } from '../../../shared/model/networks/named-tasks.ts';
import {
  gatesOf,
  namedAttachments,
  reportedIdentity,
} from '../../../shared/model/networks/named-places.ts';
import { hasComposeDefaults } from '../../../shared/model/compose-defaults.ts';
import { engineOutageOf } from '../../../shared/model/nodes/engine-outage.ts';
import { isPublicListener } from '../../../shared/model/networks/public-addresses.ts';
import { printable } from '../../../shared/restic/output.ts';
import { isLoopback } from '../../../shared/model/nodes/engines.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import {
  type NodeDescription,
  PortConfigProtocol,
  TaskState,
} from '../../../shared/wire/gen/types.ts';
import type { AgentControllers } from '../../orchestration/agent/agent.ts';
import type { SecurityContext } from '../../cluster/ca/security-context.ts';
import { programStatus } from '../../base/kit/programs/status.ts';
import { follow, report } from '../../cluster/link/feed.ts';
import type { Log } from '../../log.ts';
import type { NodeEdge } from '../https/node.ts';
import { REAL_TURNS } from '../../base/kit/turns.ts';
import type { Traffic } from '../traffic/traffic.ts';
import { DelayedDrains } from './delayed-drains.ts';
import { FEED_REQUESTS, REPORT_PAUSES_MS } from './feed-requests.ts';
import { FirewallWatch } from './firewall/watch.ts';
import { MeshThread } from './thread.ts';
import { NetworkStream } from './network-stream.ts';
import { PathChecks } from './path-checks.ts';
import { clientAddressPlugins } from './client-address.ts';
import { wireGuardKeyPlugins } from './wireguard-keys.ts';
import type { PortProbe } from './port-probe.ts';
import type { MeshFile } from './mesh-file.ts';
import type { StatusUpdate, StoredTask } from '../../orchestration/agent/tasks.ts';
import type { Channel } from '../../cluster/rpc/client.ts';
import { DRAIN_LABEL } from '../../../shared/model/networks/port-options.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { parseTimerMs } from '../../../shared/model/quantities.ts';
import { isBackend } from '../../../shared/model/tasks/task-condition.ts';
import { hostAddressPlugins, publicAddressPlugins } from './host-addresses.ts';

/** How a node serves published ports. */
export type MeshSettings = {
  /** The addresses to publish ports on. If empty, only other nodes publish them. */
  readonly publish: readonly string[];
  /** Where other nodes reach this one's tasks. */
  readonly listen: { readonly host: string; readonly port: number };
  /** The IP address that other nodes use. By default, the one that the managers see. */
  readonly advertise?: string;
  /** Whether a traffic process runs the mesh and the HTTP proxy. By default the daemon does. */
  readonly outlivesDaemon?: boolean;
  /** Where HTTP routes are served; by default nowhere. */
  readonly edge?: EdgeThreadData;
};

export type NodeMeshOptions = {
  readonly settings: MeshSettings;
  readonly runsContainers?: boolean;
  readonly transferSocket?: string | undefined;
  readonly traffic?: Traffic | undefined;
  readonly security: SecurityContext;
  /** Keeps the leader's tables across restarts; closed when the mesh stops. */
  readonly file: MeshFile;
  /** Its results go to the leader with the mesh's other reports. */
  readonly probe?: Pick<PortProbe, 'watch' | 'read'> | undefined;
  readonly log: Log;
};

/** The time for other nodes to learn that a task is about to stop. */
const DRAIN_MS = 250;
/** The additional time for a task to start responding on its open connections. */
const ANSWER_MS = 2000;
/** How long a task may take to finish the requests that came by HTTP routes. */
const REQUESTS_MS = 30_000;

/** Replaces `DRAIN_MS` and `REQUESTS_MS`. An invalid value, which an older leader may have stored, does not. */
const labelledDrainMs = ({ serviceAnnotations }: Task): number | undefined =>
  parseTimerMs(serviceAnnotations.labels[DRAIN_LABEL] ?? '');

export class NodeMesh {
  /** Set before `stop`, unless the node has failed. */
  stopReason: MeshStop | undefined;
  /** Tasks also finish its requests before they stop. */
  edge: Pick<NodeEdge, 'mayHaveRequests' | 'drain' | 'setSidelined'> | undefined;
  readonly delayedDrains: DelayedDrains;
  readonly #options: NodeMeshOptions;
  readonly #thread: MeshThread;
  readonly #networks: NetworkStream;
  readonly #firewall: FirewallWatch;
  readonly #checks = new PathChecks(() => this.#onReportChanged?.());
  readonly #unwatch: () => void;
  /** Tasks that are draining, until their controllers have received the stop. */
  readonly #ending = new Map<string, Promise<void>>();
  /** Those of them that the leader has told to stop and that are still assigned. A node that leaves has none. */
  readonly #ordered = new Set<string>();
  /** Resolves when this node first has a container on a network. Until then it needs no remote tasks. */
  readonly #isBridged = Promise.withResolvers<void>();
  #ports: readonly MeshPort[] = [];
  /** The error of nft's self-test, which can fail even if the mesh has seen no error. */
  #nftTrial = '';
  /** Read once for each session, because a change of the description starts a new one. */
  #addresses: ReturnType<typeof hostAddressPlugins> | undefined;
  #onReportChanged: (() => void) | undefined;

  constructor(options: NodeMeshOptions) {
    const { settings, security, file, log } = options;
    this.#options = options;
    const routes = [...(settings.edge?.http ?? []), ...(settings.edge?.https ?? [])];
    this.#firewall = new FirewallWatch(REAL_TURNS, { publish: settings.publish, routes });
    this.#thread = new MeshThread({
      ...settings,
      runsContainers: options.runsContainers ?? false,
      transferSocket: options.transferSocket,
      traffic: options.traffic,
      identity: () => security.identity,
      log,
      tables: file.tables,
      onPorts: (ports) => {
        this.#ports = ports;
        this.#checkFirewall();
        this.#onReportChanged?.();
      },
    });
    this.delayedDrains = new DelayedDrains(
      security.identity.nodeId,
      () => this.#thread.traffic.state.open,
    );
    this.#thread.peers.watch(() => this.#onReportChanged?.());
    this.#networks = new NetworkStream(this.#thread, log);
    this.#unwatch = security.watch(() => this.#thread.renew());
    this.#checkFirewall();
  }

  #checkFirewall(): void {
    const { publish, edge } = this.#options.settings;
    const published = publish.some(isPublicListener) ? this.#ports : [];
    this.#firewall.setPorts([
      ...published.map(({ port, protocol }) => ({ port, protocol })),
      ...[...(edge?.http ?? []), ...(edge?.https ?? [])]
        .filter(({ host }) => isPublicListener(host))
        .map(({ port }) => ({ port, protocol: PortConfigProtocol.TCP })),
    ]);
  }

  get thread(): MeshThread {
    return this.#thread;
  }

  start(): Promise<void> {
    return this.#thread.start();
  }

  async stop(): Promise<void> {
    this.#unwatch();
    this.#ordered.clear();
    await Promise.all([this.#thread.stop(this.stopReason), this.#options.file.close()]);
  }

  /** Serves the names of the containers that ran before a restart, without waiting for their controllers (NAM11). */
  restoreNames(stored: Iterable<StoredTask>): void {
    const gates = new Map<string, Gate>();
    const tasks = Array.from(stored, ({ bytes }) => Task.decode(bytes)).flatMap(
      (task): NamedTask | [] => {
        const { state } = task.status;
        const places = namedAttachments(task, reportedIdentity(task, undefined));
        if (this.#thread.traffic.state.named.has(task.id)) return [];
        if (state < TaskState.STARTING || state > TaskState.RUNNING || places.length === 0)
          return [];
        for (const gate of gatesOf(task)) gates.set(gate.networkId, gate);
        return {
          taskId: task.id,
          places,
          isHealthy: isBackend(task),
          ...(hasComposeDefaults(task.serviceAnnotations) && { hasComposeDefaults: true }),
        };
      },
    );
    if (tasks.length === 0) return;
    this.named(tasks);
    this.#thread.restoreGates([...gates.values()]);
  }

  opened(tasks: readonly OpenTask[]): void {
    this.#thread.open(tasks);
  }

  named(tasks: readonly NamedTask[]): void {
    this.#thread.named(tasks);
  }

  /** Resolves with whether DNS is served on the bridge. */
  async bridge(bridge: Bridge): Promise<boolean> {
    this.#isBridged.resolve();
    const problem = await this.#thread.bridge(bridge);
    const { gateway } = bridge;
    if (problem === '' || gateway === '') return problem === '';
    const text =
      "cannot serve DNS on the bridge; using Docker's DNS, which " +
      "resolves only this host's containers and ignores health";
    this.#options.log.warn({ gateway, problem }, text);
    return false;
  }

  /** Removes terminated tasks from the mesh. */
  statuses(updates: readonly StatusUpdate[]): void {
    const over = updates.filter(({ status }) => status.state > TaskState.RUNNING);
    if (over.length > 0) this.#thread.gone(over.map(({ taskId }) => taskId));
  }

  removed(taskIds: readonly string[]): void {
    this.#thread.gone(taskIds);
  }

  /** Wraps the controllers, so that a task is drained before it is stopped. */
  guard(controllers: AgentControllers): AgentControllers {
    return {
      assign: (tasks) => this.#assign(controllers, tasks),
      remove: (ids) => this.#remove(controllers, ids),
      changeSecrets: (...change) => controllers.changeSecrets(...change),
      changeConfigs: (...change) => controllers.changeConfigs(...change),
      replaceDependencies: (...all) => controllers.replaceDependencies(...all),
      logs: (...request) => controllers.logs(...request),
      describe: async () => this.#describe(await controllers.describe()),
    };
  }

  async #describe(description: NodeDescription): Promise<NodeDescription> {
    this.delayedDrains.setOutage(engineOutageOf(description));
    const port = await this.#thread.port();
    const { engine } = description;
    if (port === 0 || engine === undefined) return description;
    const { listen, advertise, publish, edge } = this.#options.settings;
    const name = advertise === undefined ? String(port) : hostPort(advertise, port);
    const plugins = [...engine.plugins, { type: FACTS.mesh, name }];
    if (!isLoopback(listen.host)) {
      const routed = [...(edge?.https ?? []), ...(edge?.http ?? [])].map(({ host }) => host);
      this.#addresses ??= [
        ...hostAddressPlugins(),
        ...publicAddressPlugins(routed.length > 0 ? routed : publish),
      ];
      plugins.push(...this.#addresses);
    }
    plugins.push(...wireGuardKeyPlugins(plugins, this.#options.security.identity));
    // Only a node that can have tunnels has the engine's bridges in its own network namespace.
    const hasBridges = plugins.some(({ type }) => type === FACTS.tunnel);
    if (hasBridges || this.#options.runsContainers === true) {
      const { canServeVirtualIps, problem: failure } = await this.#thread.nftables();
      const problem = failure || this.#nftTrial;
      // Used by the next description: the self-test must not delay the node's start.
      void programStatus('nft').then((status) => (this.#nftTrial = status.problem));
      if (hasBridges && canServeVirtualIps)
        plugins.push({ type: FACTS.virtualIp, name: 'nftables' });
      if (problem !== '') plugins.push({ type: FACTS.nftablesError, name: printable(problem) });
    }
    const { resolverProblem } = this.#thread;
    if (resolverProblem !== '')
      plugins.push({ type: FACTS.resolverFault, name: printable(resolverProblem) });
    plugins.push(...clientAddressPlugins(plugins, publish));
    return { ...description, engine: { ...engine, plugins } };
  }

  async #assign(controllers: AgentControllers, tasks: readonly StoredTask[]): Promise<void> {
    const now = tasks.filter((task) => {
      const isDraining = this.#ending.has(task.id);
      if (!isDraining && !this.#isReached(task.id)) return true;
      const decoded = Task.decode(task.bytes);
      if (!isDraining && decoded.desiredState <= TaskState.RUNNING) return true;
      this.#ordered.add(task.id);
      this.#later(task.id, labelledDrainMs(decoded), () => controllers.assign([task]));
      return false;
    });
    if (now.length > 0) await controllers.assign(now);
  }

  #remove(controllers: AgentControllers, ids: readonly string[]): void {
    const now = ids.filter((id) => {
      if (!this.#ending.has(id) && !this.#isReached(id)) return true;
      this.#ordered.delete(id);
      this.#later(id, undefined, async () => controllers.remove([id]));
      return false;
    });
    if (now.length > 0) controllers.remove(now);
  }

  #setSidelined(taskIds: readonly string[]): void {
    this.#thread.setSidelined(taskIds);
    this.edge?.setSidelined(taskIds);
  }

  #isReached(taskId: string): boolean {
    return this.#thread.isOpen(taskId) || this.edge?.mayHaveRequests(taskId) === true;
  }

  /** Queues work for a task, to run in order after its drain. */
  #later(taskId: string, drainMs: number | undefined, work: () => Promise<void>): void {
    const before = this.#ending.get(taskId) ?? this.#drain(taskId, drainMs);
    const done = before.then(work).catch((error: unknown) => {
      this.#options.log.warn(
        { error, taskId },
        'cannot stop a task after draining its connections',
      );
    });
    this.#ending.set(taskId, done);
    const forget = (): void => {
      if (this.#ending.get(taskId) !== done) return;
      this.#ending.delete(taskId);
      this.#ordered.delete(taskId);
    };
    void done.finally(forget);
  }

  async #drain(taskId: string, drainMs: number | undefined): Promise<void> {
    await this.delayedDrains.wait(taskId);
    await this.#thread.traffic.handedOver?.();
    await Promise.all([
      this.#drainConnections(taskId, drainMs ?? DRAIN_MS),
      this.edge?.drain(taskId, drainMs ?? REQUESTS_MS),
    ]);
  }

  async #drainConnections(taskId: string, drainMs: number): Promise<void> {
    if (!this.#thread.isOpen(taskId)) return;
    await this.#thread.drain([taskId], 0);
    const { tables } = this.#options.file;
    await this.#networks.sync(
      taskId,
      () => this.#ordered.has(taskId) && tables.portSource === 'routes',
      () => tables.hasOtherBackend(taskId),
    );
    await sleep(drainMs);
    await this.#thread.drain([taskId], ANSWER_MS);
  }

  /** Runs during a session. Under a leader that knows no routes, such as SwarmKit, the node serves only its own tasks' ports. */
  async follow(channel: Channel, session: AbortSignal): Promise<void> {
    session.addEventListener('abort', () => (this.#addresses = undefined), { once: true });
    const routes = channel.service('Routes');
    const unsupported = new AbortController();
    const signal = AbortSignal.any([session, unsupported.signal]);
    const scope = { signal, log: this.#options.log };
    const networkFeeds = [
      follow(scope, 'receive neighbours', async () => {
        await abortable(this.#isBridged.promise, signal);
        for await (const { tasks } of routes.WatchNeighbours(FEED_REQUESTS.WatchNeighbours, {
          signal,
        }))
          this.#thread.neighbours(tasks);
      }),
      follow(scope, 'receive networks', async () => {
        await abortable(this.#isBridged.promise, signal);
        await this.#networks.follow({ routes, signal });
      }),
    ];
    const outcome = await follow(scope, 'receive routes', async (stream) => {
      report(stream, 'published ports and silent paths', {
        watch: (changed) => (this.#onReportChanged = changed),
        read: () => ({
          ports: this.#ports,
          silentPaths: this.#checks.addTo(this.#thread.peers.silentPaths),
          blocked: this.#firewall.blocked,
          dockerUser: this.#firewall.dockerUser,
          publishesNothing: this.#options.settings.publish.every((host) => isLoopback(host)),
        }),
        send: routes.Report,
        pauseMs: REPORT_PAUSES_MS.ports,
      });
      void follow(stream, "watch the host's firewall", (watching) =>
        this.#firewall.watch(watching, () => this.#onReportChanged?.()),
      );
      void this.#checks.follow(stream, routes);
      const { probe } = this.#options;
      if (probe !== undefined) {
        const send = routes.ReportProbes;
        report(stream, "the tasks' ports", {
          watch: probe.watch,
          read: probe.read,
          send,
          pauseMs: REPORT_PAUSES_MS.probes,
        });
      }
      const timer = setInterval(
        () => this.#thread.traffic.send({ t: 'following' }),
        FOLLOWING_MS,
      ).unref();
      try {
        for await (const changes of routes.Watch(FEED_REQUESTS.Watch, { signal })) {
          this.#thread.routes(changes);
          this.delayedDrains.setBackends('ports', this.#options.file.tables.routes);
          if (changes.sidelined !== undefined) this.#setSidelined(changes.sidelined.taskIds);
        }
      } finally {
        clearInterval(timer);
        this.#thread.setSourcesCurrent(false);
        // Without a leader, nobody would say that the pause has ended or that the other tasks have failed.
        this.#setSidelined([]);
      }
    });
    if (outcome === 'unsupported') this.#thread.noRoutes();
    unsupported.abort();
    await Promise.all(networkFeeds);
  }
}
