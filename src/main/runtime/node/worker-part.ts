/** Starts the components that every node runs for its tasks in order, and connects them to the managers through the agent. */
import { join } from 'node:path';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import type { StopReason } from '../../../shared/model/nodes/node-status.ts';
import {
  Agent,
  type AgentControllers,
  type AgentOptions,
} from '../../orchestration/agent/agent.ts';
import { Dependencies } from '../../orchestration/agent/dependencies.ts';
import { RetryingStorage } from '../../orchestration/agent/retrying-storage.ts';
import { TaskDatabase } from '../../orchestration/agent/task-database.ts';
import { type Component, Components } from '../../base/kit/components.ts';
import { ManagerLinks } from '../../cluster/link/manager-links.ts';
import { ConnectionLog } from './connection-log.ts';
import { settleExecutor } from './executor/choice.ts';
import { readExecutorHistory } from './executor/record.ts';
import { PeersFile } from './peers-file.ts';
import { Reboot } from '../../orchestration/agent/reboot.ts';
import { readBootId, ResumeFile } from '../../orchestration/agent/resume-file.ts';
import { REAL_TURNS } from '../../base/kit/turns.ts';
import { BUILD_VERSION } from '../../version.ts';
import { WorkerLeases } from '../../workloads/volumes/leases/node-leases.ts';
import type { WorkerComponent, WorkerContext, WorkerOptions } from './worker/context.ts';
import { WorkerExecution } from './worker/execution.ts';
import { WorkerMonitoring } from './worker/monitoring.ts';
import { PreviewDisk } from './worker/preview-disk.ts';
import { Reserve } from '../../cluster/raft/log/reserve.ts';
import { WorkerNetworking } from './worker/networking.ts';

export class WorkerPart implements Component {
  readonly name = 'worker';
  agent: Agent | undefined;
  reboot: Reboot | undefined;
  readonly leases: WorkerLeases;
  readonly monitoring: WorkerMonitoring;
  readonly networking: WorkerNetworking;
  readonly execution: WorkerExecution;
  readonly #options: WorkerOptions;
  readonly #directory: string;
  readonly #components: Components<WorkerComponent>;
  readonly #dependencies = new Dependencies();
  #links: ManagerLinks | undefined;
  /** The join address, once a session has used it: the manager's own address may not work from here. */
  #usedJoinAddress: string | undefined;

  constructor(options: WorkerOptions) {
    this.#options = options;
    this.#components = new Components(options.log);
    this.#directory = join(options.stateDir, 'worker');
    this.leases = new WorkerLeases(this.#directory, options.log);
    const context: WorkerContext = {
      ...options,
      directory: this.#directory,
      components: this.#components,
      agent: () => this.agent,
      reboot: () => this.reboot,
    };
    this.monitoring = new WorkerMonitoring({
      ...context,
      isRequestLogOff: () => this.networking.edge?.isRequestLogOff === true,
    });
    this.networking = new WorkerNetworking({ ...context, monitoring: this.monitoring });
    this.execution = new WorkerExecution({
      ...context,
      dependencies: this.#dependencies,
      leases: this.leases,
      monitoring: this.monitoring,
      networking: this.networking,
      usedJoinAddress: () => this.#usedJoinAddress,
    });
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
    const storage = new RetryingStorage(database, log);
    storage.hasDiskFailed = () => this.execution.hasDiskFailed;
    await this.#openReboot(storage);
    // Before the proxy, so that it stops later and logs the last requests.
    await this.monitoring.start(executor, database);
    await this.networking.start(executor, database);
    const previews = new PreviewDisk({
      reserve: new Reserve(this.#directory, log),
      taskOf: (id) => database.get(id),
      setDiskFull: (isFull) => this.execution.controllers?.setDiskFull(isFull),
      log,
    });
    await this.#components.start(previews);
    const controllers = await this.execution.start(
      executor && { ...executor, isRemoved },
      database,
    );
    await this.monitoring.watchDisks((isFull) => void previews.onRead(isFull));
    if (!isRemoved) await this.#startLinks();
    await this.#startAgent(storage, this.networking.mesh?.guard(controllers) ?? controllers);
    if (isRemoved) this.reboot?.cancel();
    else this.reboot?.start();
    onFailure.move();
  }

  stop(): Promise<void> {
    return this.#components[Symbol.asyncDispose]();
  }

  /** Has this node's volumes copied once more, while it is still connected. */
  async beforeStop(reason: StopReason): Promise<void> {
    if (this.execution.hasDiskFailed) return;
    if (reason === 'hostShutdown') await this.leases.giveUp();
    await this.execution.volumeWork?.beforeStop(reason);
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
    const { connect, onNode, onRootCa, onReady, isRemoved, disk } = this.#options;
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
        ...(this.monitoring.disks?.plugins ?? []),
        ...this.#options.faults(),
        ...this.networking.faults(),
        { type: FACTS.version, name: BUILD_VERSION },
      ],
      tlsInfo: () => security.identity.tlsInfo,
      connect,
      sessions: this.#sessionEvents(),
      isUrgent: () => this.leases.areInUse,
      onRemotes: (peers) => {
        this.managersChanged();
        return peersFile.save(peers);
      },
      before: (channel, signal) => disk.admit(channel.service('Disks'), signal),
      beside: async (channel, signal) => {
        void disk.follow(channel.service('Disks'), signal);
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
