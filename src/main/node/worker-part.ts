/** The components that every node runs for its tasks: task database, mesh, controllers, volumes and agent. */
import { join } from 'node:path';
import type { OpenTask } from '../../shared/lanes/mesh.ts';
import type { RunningContainer } from '../../shared/lanes/telemetry.ts';
import type { ApiSocketMode, SocketOffer } from '../../shared/model/docker-socket.ts';
import { LOG_STORE } from '../../shared/model/log-store.ts';
import type { StopReason } from '../../shared/model/node-status.ts';
import type { Bridge, NamedTask } from '../../shared/model/named-tasks.ts';
import { IMAGE_STORE } from '../../shared/model/stored-images.ts';
import type { ExecutorChoice } from '../../shared/lanes/tasks.ts';
import type { Node } from '../../shared/wire/gen/objects.ts';
import { type Peer, type PluginDescription, TaskState } from '../../shared/wire/gen/types.ts';
import { nodeAccess } from '../exec/node.ts';
import { Agent, type AgentControllers, type AgentOptions } from '../agent/agent.ts';
import type { Remotes } from '../agent/core/remotes.ts';
import { Dependencies } from '../agent/dependencies.ts';
import { noControllers } from '../agent/no-controllers.ts';
import { RetryingStorage } from '../agent/retrying-storage.ts';
import { TaskDatabase } from '../agent/task-database.ts';
import { type StatusUpdate, TaskThreads } from '../agent/tasks.ts';
import type { SecurityContext } from '../ca/security-context.ts';
import { engineImagesService, imagePullsService } from '../images/pulled/service.ts';
import type { Dial } from '../images/sources.ts';
import type { WorkerEndpoint } from '../images/worker-endpoint.ts';
import { type Component, Components } from '../kit/components.ts';
import { ManagerLinks } from '../link/manager-links.ts';
import { AssignedTasks, type RecordedExecutor } from '../telemetry/assigned-tasks.ts';
import { Disks } from '../telemetry/disks.ts';
import { nodeLogServices } from '../telemetry/node-logs.ts';
import { diskUsageService, nodeUsageService } from '../telemetry/node-usage.ts';
import { Telemetry } from '../telemetry/thread.ts';
import type { Channel } from '../rpc/client.ts';
import type { Implementation } from '../rpc/service.ts';
import { VolumeAgent } from '../volumes/worker/volume-agent.ts';
import { transferSocketIn, VolumeWork } from '../volumes/worker/volume-work.ts';
import { endTrafficProcesses, TrafficSupervisor } from '../traffic/supervisor.ts';
import { TRAFFIC_PLUGIN } from '../../shared/model/node-faults.ts';
import { CacheFile } from '../agent/cache-file.ts';
import { ConnectionLog } from './connection-log.ts';
import { NodeEdge } from '../https/node.ts';
import { settleExecutor } from './executor/choice.ts';
import { EngineMonitor } from './executor/engine-monitor.ts';
import { readExecutorHistory } from './executor/record.ts';
import { MeshFile } from '../mesh/mesh-file.ts';
import { type MeshSettings, NodeMesh } from '../mesh/node.ts';
import { PortProbe } from '../mesh/port-probe.ts';
import { taskPortsService } from '../mesh/task-ports.ts';
import { withOffer, withRefusals } from './offer.ts';
import type { NodeOptions } from './options.ts';
import { PeersFile } from './peers-file.ts';
import { OomKills } from '../agent/oom-kills.ts';
import { lastWatchdogKillMs } from '../agent/watchdog-kill.ts';
import { ownUnit } from '../traffic/launch.ts';
import { Reboot } from '../agent/reboot.ts';
import { readBootId, ResumeFile } from '../agent/resume-file.ts';
import { REAL_TURNS } from '../kit/turns.ts';
import { VERSION_PLUGIN } from '../../shared/model/node-version.ts';
import { BUILD_VERSION } from '../version.ts';
import { WorkerLeases } from '../volumes/leases/node-leases.ts';

const SOCKET = '/var/run/docker.sock';

export type WorkerOptions = Omit<NodeOptions, 'join' | 'availability' | 'manager' | 'onFatal'> & {
  readonly security: SecurityContext;
  readonly remotes: Remotes;
  readonly joinAddress: string | undefined;
  /** This node's addresses and the managers', which show the interface that carries tunnels. */
  readonly clusterHosts: readonly string[];
  /** Encrypts the task database and the mesh file. */
  readonly taskKey: Uint8Array;
  readonly isNewNode: boolean;
  /** The cluster has removed the node: it stops its tasks, listens nowhere and calls no manager. */
  readonly isRemoved: boolean;
  /** Added to the node's description. */
  readonly faults: () => readonly PluginDescription[];
  /** A session could not be opened. */
  readonly onNoSession: (error: Error) => void;
  readonly connect: (peer: Peer | undefined) => Channel;
  /** The control socket of this node's own manager, while it has one. */
  readonly ownManager: () => string | undefined;
  readonly onNode: (node: Node) => void;
  readonly onRootCa: (pem: Uint8Array) => Promise<void>;
  readonly onReady: () => void;
  readonly onSocket: (mode: ApiSocketMode) => Promise<SocketOffer>;
};

/** Events reach the components in the order of the list, so the agent reports a status last. */
type WorkerComponent = Component & {
  /** The gRPC services that managers can call over the link. */
  readonly services?: readonly Implementation[];
  /** Runs during each session with a manager, until the signal aborts. */
  follow?(channel: Channel, signal: AbortSignal): Promise<void>;
  onStatuses?(updates: readonly StatusUpdate[]): void | Promise<void>;
  onRunning?(taskId: string, container: RunningContainer): void;
  onRemoved?(taskIds: readonly string[]): void;
  /** The cluster's record of this node has changed. */
  onNode?(node: Node): void;
};

export class WorkerPart implements Component {
  readonly name = 'worker';
  agent: Agent | undefined;
  controllers: TaskThreads | undefined;
  mesh: NodeMesh | undefined;
  volumes: VolumeAgent | undefined;
  telemetry: Telemetry | undefined;
  reboot: Reboot | undefined;
  /** The Docker Engine that runs this node's tasks, if one does. */
  engineSocket: string | undefined;
  readonly leases: WorkerLeases;
  readonly #options: WorkerOptions;
  readonly #directory: string;
  readonly #pulledDir: string;
  readonly #components: Components<WorkerComponent>;
  readonly #dependencies = new Dependencies();
  #monitor: EngineMonitor | undefined;
  #volumeWork: VolumeWork | undefined;
  #edge: NodeEdge | undefined;
  #supervisor: TrafficSupervisor | undefined;
  #probe: PortProbe | undefined;
  #requestLog: Telemetry | undefined;
  #disks: Disks | undefined;
  #oomKills: OomKills | undefined;
  #watchdogKillMs = 0;
  #links: ManagerLinks | undefined;
  #transferSocket: string | undefined;
  #imageEndpoint: Promise<WorkerEndpoint> | undefined;
  /** The join address, once a session has used it: the manager's own address may not work from here. */
  #usedJoinAddress: string | undefined;

  constructor(options: WorkerOptions) {
    this.#options = options;
    this.#components = new Components(options.log);
    this.#directory = join(options.stateDir, 'worker');
    this.leases = new WorkerLeases(this.#directory, options.log);
    this.#pulledDir = join(this.#directory, 'pulled-images');
  }

  get hasDiskFailed(): boolean {
    return this.#monitor?.hasDiskFailed === true;
  }

  async start(): Promise<void> {
    await using onFailure = new AsyncDisposableStack();
    onFailure.use(this.#components);
    const { stateDir, taskKey, isRemoved, log } = this.#options;
    const history = await readExecutorHistory(stateDir);
    const database = await TaskDatabase.open(this.#directory, taskKey, log);
    await this.#components.start({
      name: 'task database',
      stop: () => database[Symbol.asyncDispose](),
    });
    const context = { stateDir, history, tasks: database.all(), log };
    const executor = await settleExecutor(this.#options.executor, context);
    const runsContainers = executor?.kind === 'docker';
    if (runsContainers) this.#transferSocket = transferSocketIn(this.#directory);
    const storage = new RetryingStorage(database, log);
    storage.hasDiskFailed = () => this.hasDiskFailed;
    await this.#openReboot(storage);
    await this.#startKills(database);
    // Before the proxy, so that it stops later and logs the last requests.
    if (executor === undefined) await this.#startWithoutTasks();
    else if (executor.kind !== 'simulated') await this.#startRecords(executor, database);
    if (executor !== undefined && executor.kind !== 'simulated')
      await this.#startProbe(runsContainers, database);
    await this.#openTraffic(runsContainers, database);
    if (!isRemoved) await this.#startMesh(runsContainers, database);
    const controllers = await this.#startControllers(
      executor && { ...executor, isRemoved },
      database,
    );
    await this.#watchDisks();
    if (!isRemoved) await this.#startLinks();
    await this.#startAgent(storage, this.mesh?.guard(controllers) ?? controllers);
    if (isRemoved) this.reboot?.cancel();
    else this.reboot?.start();
    onFailure.move();
  }

  stop(): Promise<void> {
    return this.#components[Symbol.asyncDispose]();
  }

  /** Has this node's volumes copied once more, while it is still connected. */
  async beforeStop(reason: StopReason): Promise<void> {
    if (this.hasDiskFailed) return;
    if (reason === 'hostShutdown') await this.leases.giveUp();
    await this.#volumeWork?.beforeStop(reason);
  }

  /** Call when the list of managers has changed, or this node's own manager has started or stopped. */
  managersChanged(): void {
    const { remotes, security, ownManager } = this.#options;
    const others = remotes.peers().filter(({ nodeId }) => nodeId !== security.identity.nodeId);
    const addresses = [ownManager(), ...others.map(({ addr }) => addr), this.#usedJoinAddress];
    this.#links?.setManagers(addresses.filter((address) => address !== undefined));
  }

  async #openReboot(database: RetryingStorage): Promise<void> {
    const { taskKey: key, log } = this.#options;
    const bootId = await readBootId();
    const file = await ResumeFile.open({ directory: this.#directory, key, bootId, log });
    const reboot = (this.reboot = new Reboot({ database, file, turns: REAL_TURNS, log }));
    this.#dependencies.onConfigs = (configs) => file.save(configs);
    await this.#components.start({
      name: 'reboot',
      stop: () => {
        reboot.stop();
        return file.close();
      },
      onNode: () => reboot.cancel(),
    });
  }

  readonly #kills = () => ({
    oomKills: this.#oomKills?.report() ?? [],
    watchdogKillMs: this.#watchdogKillMs,
  });

  async #startKills(database: TaskDatabase): Promise<void> {
    const { taskKey: key, log } = this.#options;
    const unit = ownUnit();
    // A large journal must not delay the start.
    if (unit !== undefined)
      void lastWatchdogKillMs(unit, log).then((ms) => (this.#watchdogKillMs = ms));
    const kills = (this.#oomKills = new OomKills({
      directory: this.#directory,
      key,
      bootId: await readBootId(),
      taskOf: (id) => database.get(id),
      log,
    }));
    await this.#components.start({
      name: 'out-of-memory kills',
      start: () => kills.start(),
      stop: () => kills.stop(),
      onStatuses: (updates) =>
        updates.forEach(({ taskId, status }) => kills.onStatus(taskId, status)),
      onRemoved: (ids) => ids.forEach((id) => kills.onRemoved(id)),
    });
  }

  async #startLinks(): Promise<void> {
    const { security, remotes, env, log } = this.#options;
    const links = (this.#links = new ManagerLinks({
      services: this.#components.all.flatMap(({ services = [] }) => services),
      identity: () => security.identity,
      // Before the first session a manager is known only by its address.
      isManager: (id) =>
        id === security.identity.nodeId ||
        remotes.peers().some(({ nodeId }) => nodeId === id || nodeId === ''),
      reconnectWindowMs: () => this.agent?.reconnectWindowMs ?? 0,
      randBelow: env.randBelow,
      log,
    }));
    const unwatch = security.watch(() => links.reconnect());
    await this.#components.start({
      name: 'links',
      start: () => this.managersChanged(),
      stop: () => {
        unwatch();
        links.stop();
      },
    });
  }

  #startProbe(runsContainers: boolean, database: TaskDatabase): Promise<void> {
    const probe = (this.#probe = new PortProbe({
      runsContainers,
      taskOf: (id) => database.get(id),
      turns: REAL_TURNS,
      wallMs: this.#options.env.nowMs,
      log: this.#options.log,
    }));
    return this.#components.start({
      name: 'port probe',
      services: runsContainers ? [taskPortsService(probe)] : [],
      stop: () => probe.stop(),
      onStatuses: (updates) => probe.statuses(updates),
      onRunning: (taskId, container) => probe.running(taskId, container),
      onRemoved: (ids) => probe.gone(ids),
    });
  }

  async #openTraffic(runsContainers: boolean, database: TaskDatabase): Promise<void> {
    const { stateDir, mesh: settings, isRemoved, security, log } = this.#options;
    if (isRemoved || settings?.outlivesDaemon !== true) return endTrafficProcesses(stateDir, log);
    const { publish, listen, edge } = settings;
    const supervisor = (this.#supervisor = await TrafficSupervisor.open({
      stateDir,
      data: { publish, listen, runsContainers, transferSocket: this.#transferSocket },
      settings: [security.identity.nodeId, edge],
      hasEnded: (id) => (database.status(id)?.state ?? TaskState.REMOVE) > TaskState.RUNNING,
      onChange: () => this.agent?.refresh(),
      log,
    }));
    // The mesh stops it, unless the node's start fails before that runs.
    await this.#components.start({ name: 'traffic', stop: () => supervisor.stop(undefined) });
  }

  async #startMesh(runsContainers: boolean, database: TaskDatabase): Promise<void> {
    const { mesh: settings, taskKey: key, isNewNode, security, log } = this.#options;
    if (settings === undefined) return;
    const file = await MeshFile.open({ directory: this.#directory, key, isNewNode, log });
    const transferSocket = this.#transferSocket;
    const mesh = new NodeMesh({
      runsContainers,
      transferSocket,
      settings,
      security,
      file,
      traffic: this.#supervisor,
      probe: this.#probe,
      log,
    });
    if (runsContainers) mesh.restoreNames(database.all());
    await this.#startEdge(mesh, settings);
    await this.#components.start({
      name: 'mesh',
      start: () =>
        mesh.start().catch(async (error: unknown) => {
          await mesh.stop();
          throw error;
        }),
      stop: () => mesh.stop(),
      follow: (channel, signal) => mesh.follow(channel, signal),
      onStatuses: (updates) => mesh.statuses(updates),
      onRemoved: (ids) => mesh.removed(ids),
    });
    this.mesh = mesh;
  }

  async #startEdge(mesh: NodeMesh, settings: MeshSettings): Promise<void> {
    const { taskKey: key, log } = this.#options;
    const edge = new NodeEdge({
      listen: { http: [], https: [], ...settings.edge },
      traffic: mesh.thread.traffic,
      onNodes: (nodes) => mesh.thread.peers.setRoutedNodes(nodes),
      onRequests: (batch) => this.#requestLog?.logRequests(batch),
      onCounted: (added) => this.#requestLog?.countRequests(added),
      onServices: (services) => this.#probe?.setRouted(services),
      openFile: (name, content, encode) =>
        new CacheFile({ directory: this.#directory, name, content, key, encode, log }),
      log,
    });
    await this.#components.start({
      name: 'edge',
      services: [edge.implementation],
      start: () => edge.start(),
      stop: () => edge.stop(),
      follow: (channel, signal) => edge.follow(channel.service('Edge'), signal),
      onStatuses: (updates) => {
        const ended = updates.filter(({ status }) => status.state > TaskState.RUNNING);
        edge.gone(ended.map(({ taskId }) => taskId));
      },
      onRemoved: (ids) => edge.gone(ids),
    });
    this.#edge = mesh.edge = edge;
  }

  #openTelemetry(engineSocket: string | undefined) {
    const { taskKey: key, logStoreBytes = LOG_STORE.bytesDefault, log } = this.#options;
    const directory = this.#directory;
    const telemetry = new Telemetry({
      directory,
      key,
      logStoreBytes,
      engineSocket,
      onOomKills: (taskId, count) => this.#oomKills?.onCount(taskId, count),
      log,
    });
    this.#requestLog = telemetry;
    const services = nodeLogServices(telemetry, () => this.#edge?.isRequestLogOff === true);
    return { telemetry, services };
  }

  /** A node without an executor still has disks, and can be an entry node. */
  #startWithoutTasks(): Promise<void> {
    const { telemetry, services } = this.#openTelemetry(undefined);
    const { stateDir: directory, log } = this.#options;
    const disks = (this.#disks = new Disks({ directory, engineSocket: undefined, log }));
    return this.#components.start({
      name: 'telemetry',
      services: [...services, diskUsageService(telemetry, disks, this.#kills)],
      start: () => telemetry.start(),
      stop: () => telemetry.stop(),
    });
  }

  async #watchDisks(): Promise<void> {
    const watch = await this.#disks?.watch(() => this.agent?.refresh());
    await this.#components.start({ name: 'disk watch', stop: () => watch?.[Symbol.dispose]() });
  }

  async #startRecords(executor: RecordedExecutor, database: TaskDatabase): Promise<void> {
    const engineSocket = executor.kind === 'docker' ? (executor.socketPath ?? SOCKET) : undefined;
    const { telemetry, services } = this.#openTelemetry(engineSocket);
    const tasks = new AssignedTasks(telemetry, executor, {
      awaitsRunning: executor.kind === 'docker',
    });
    await this.#components.start({
      name: 'telemetry',
      services: [...services, nodeUsageService(telemetry, this.#kills)],
      start: async () => {
        await telemetry.start();
        for (const { id, bytes } of database.all())
          tasks.restore(bytes, this.reboot?.taskIds.has(id));
      },
      stop: () => telemetry.stop(),
      onStatuses: (updates) => {
        for (const { taskId, status } of updates) {
          tasks.update(taskId, status, () => database.get(taskId));
        }
      },
      onRunning: (taskId, container) => tasks.running(taskId, container),
      onRemoved: (ids) => ids.forEach((id) => telemetry.remove(id)),
    });
    this.telemetry = telemetry;
    this.#disks = telemetry.disks;
  }

  async #startControllers(
    executor: ExecutorChoice | undefined,
    database: TaskDatabase,
  ): Promise<AgentControllers> {
    const { hostname, taskThreads, offer, security, env, log } = this.#options;
    const events = {
      onOpen: (tasks: readonly OpenTask[]) => {
        this.mesh?.opened(tasks);
        this.#edge?.opened(tasks);
        this.#probe?.opened(tasks);
      },
      onNames: (tasks: readonly NamedTask[]) => this.mesh?.named(tasks),
      onBridge: async (bridge: Bridge) => (await this.mesh?.bridge(bridge)) ?? false,
      onStatuses: async (updates: readonly StatusUpdate[]) => {
        for (const component of this.#components.all) await component.onStatuses?.(updates);
      },
      onRunning: (taskId: string, container: RunningContainer) => {
        for (const component of this.#components.all) component.onRunning?.(taskId, container);
      },
      onRemoved: (ids: readonly string[]) => {
        for (const component of this.#components.all) component.onRemoved?.(ids);
      },
    };
    if (executor === undefined) return noControllers({ env, ...events });
    const { telemetry } = this;
    const markersDir = join(this.#directory, 'volumes');
    const threads = new TaskThreads({
      nodeId: security.identity.nodeId,
      hostname,
      executor: withRefusals(
        executor.kind === 'docker'
          ? {
              ...executor,
              markersDir,
              keptDir: join(this.#directory, 'files'),
              pulledDir: this.#pulledDir,
              clusterHosts: this.#options.clusterHosts,
            }
          : executor,
        offer,
      ),
      threads: taskThreads,
      reboot: this.reboot,
      onSocket: this.#options.onSocket,
      onImageEndpoint: async () => (await this.#loadImageEndpoint()).address(),
      beforeRemoval: telemetry?.hasLogStore === true ? (id) => telemetry.drain(id) : undefined,
      log,
      source: {
        tasks: () => database.all(),
        secrets: () => this.#dependencies.secrets(),
        configs: () => this.#dependencies.configs(),
      },
      ...events,
    });
    if (executor.kind === 'docker') threads.fences.set(await this.leases.open());
    this.controllers = threads;
    await this.#components.start({
      name: 'image endpoint',
      stop: async () => (await this.#imageEndpoint)?.stop(),
    });
    await this.#components.start({
      name: 'controllers',
      services: [nodeAccess(threads.access)],
      start: () => threads.start(),
      stop: () => threads.stop(),
    });
    const controllers =
      executor.kind === 'docker' ? await this.#startDockerParts(executor, threads) : threads;
    return offer === undefined ? controllers : withOffer(controllers, offer);
  }

  #loadImageEndpoint(): Promise<WorkerEndpoint> {
    const { listenImages = IMAGE_STORE.listen, remotes, ownManager, connect, log } = this.#options;
    const managers = (): Dial[] => {
      if (ownManager() !== undefined) return [() => connect(undefined)];
      const addresses = new Set([
        ...remotes.peers().map(({ addr }) => addr),
        this.#usedJoinAddress,
      ]);
      return [...addresses].flatMap((addr) => (addr ? () => connect({ nodeId: '', addr }) : []));
    };
    return (this.#imageEndpoint ??= import('../images/worker-endpoint.ts').then(
      (loaded) => new loaded.WorkerEndpoint(listenImages, managers, log),
    ));
  }

  async #startDockerParts(
    { socketPath = SOCKET }: Extract<ExecutorChoice, { kind: 'docker' }>,
    controllers: TaskThreads,
  ): Promise<AgentControllers> {
    const { log } = this.#options;
    const onChange = (): void => this.agent?.reconnect();
    this.engineSocket = socketPath;
    const monitor = (this.#monitor = new EngineMonitor({ socketPath, controllers, log, onChange }));
    await this.#components.start({
      name: 'engine monitor',
      stop: () => monitor.stop(),
      onStatuses: (updates) => monitor.beforeReport(updates),
      onNode: (node) => monitor.onNode(node),
    });
    const volumes = (this.volumes = new VolumeAgent(controllers.volumes, log));
    await this.#components.start({
      name: 'volumes',
      follow: (channel, signal) => volumes.follow(channel, signal),
    });
    const disks = async () => (await this.telemetry?.disks.read()) ?? [];
    const images = engineImagesService({ socketPath, directory: this.#pulledDir, disks, log });
    const pulls = imagePullsService((request, signal) => controllers.pull(request, signal));
    await this.#components.start({ name: 'engine images', services: [images, pulls] });
    await this.#startVolumeWork(socketPath, controllers);
    return monitor.controllers;
  }

  async #startVolumeWork(engineSocket: string, { fences }: TaskThreads): Promise<void> {
    const { security, log } = this.#options;
    const work = new VolumeWork({
      engineSocket,
      directory: this.#directory,
      transferSocket: this.#transferSocket ?? '',
      markersDir: join(this.#directory, 'volumes'),
      hostRoot: '/',
      imageEndpoint: async () => (await this.#loadImageEndpoint()).address(),
      leases: this.leases,
      hasDiskFailed: () => this.hasDiskFailed,
      identity: () => security.identity,
      meshPort: async () => (await this.mesh?.thread.port()) ?? 0,
      log,
    });
    this.#volumeWork = work;
    const unwatch = security.watch(() => work.thread.renew());
    await this.#components.start({
      name: 'volume work',
      services: work.services,
      start: () => work.thread.start(),
      stop: () => {
        unwatch();
        return work.thread.stop();
      },
      follow: (channel, signal) => work.follow(channel, signal),
    });
    await this.#components.start({
      name: 'volume leases',
      start: () =>
        this.leases.start({
          volumes: work.thread,
          fence: (list) => fences.enforce(list),
          hasDiskFailed: () => this.hasDiskFailed,
        }),
      stop: () => this.leases.stop(),
      follow: (channel, signal) => this.leases.follow(channel, signal),
    });
  }

  #trafficFaults(): PluginDescription[] {
    const name = this.#supervisor?.problem ?? '';
    return name === '' ? [] : [{ type: TRAFFIC_PLUGIN, name }];
  }

  #sessionEvents(): NonNullable<AgentOptions['sessions']> {
    const { security, env, log, onNoSession } = this.#options;
    const connection = new ConnectionLog({
      log,
      nowMs: env.nowMs,
      identity: () => security.identity,
    });
    let isOpen = false;
    return {
      opened: (address) => {
        isOpen = true;
        connection.opened(address);
      },
      failed: (address, error) => {
        connection.failed(address, error);
        if (!isOpen) onNoSession(error);
        isOpen = false;
      },
    };
  }

  async #startAgent(database: RetryingStorage, controllers: AgentControllers): Promise<void> {
    const { stateDir, hostname, security, remotes, joinAddress, env, log } = this.#options;
    const { connect, onNode, onRootCa, onReady, isRemoved } = this.#options;
    const peersFile = new PeersFile(stateDir, log);
    const agent = new Agent({
      env,
      log,
      database,
      dependencies: this.#dependencies,
      controllers,
      remotes,
      joinAddress,
      hostname,
      plugins: () => [
        ...(this.#disks?.plugins ?? []),
        ...this.#options.faults(),
        ...this.#trafficFaults(),
        { type: VERSION_PLUGIN, name: BUILD_VERSION },
      ],
      tlsInfo: () => security.identity.tlsInfo,
      connect,
      sessions: this.#sessionEvents(),
      isUrgent: () => this.leases.areInUse,
      onRemotes: (peers) => {
        this.managersChanged();
        return peersFile.save(peers);
      },
      beside: async (channel, signal) => {
        if (channel.address === joinAddress) this.#usedJoinAddress = joinAddress;
        this.managersChanged();
        await Promise.all(this.#components.all.map(async (part) => part.follow?.(channel, signal)));
      },
      onNode: async (node) => {
        for (const component of this.#components.all) component.onNode?.(node);
        onNode(node);
      },
      onRootCa,
      onReady: () => {
        log.info({ node: security.identity.nodeId }, 'node is ready');
        onReady();
      },
    });
    this.agent = agent;
    let running: Promise<void> | undefined;
    await this.#components.start({
      name: 'agent',
      start: async () => {
        if (isRemoved) await agent.retire();
        else running = agent.run();
      },
      stop: async () => {
        agent.stop();
        await running;
        await peersFile.close();
      },
      onStatuses: (updates) => agent.statuses(updates),
      onRemoved: (ids) => agent.removed(ids),
    });
  }
}
