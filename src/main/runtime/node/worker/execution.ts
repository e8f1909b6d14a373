/** Starts the components that run a worker's tasks: the controllers, and with Docker those for images and volumes. */
import { join } from 'node:path';
import { writtenFilesIn } from '../../../../shared/host/docker/written-files.ts';
import type { OpenTask } from '../../../../shared/lanes/mesh.ts';
import type { RunningContainer } from '../../../../shared/lanes/telemetry.ts';
import type { Bridge, NamedTask } from '../../../../shared/model/networks/named-tasks.ts';
import { IMAGE_STORE } from '../../../../shared/model/images/stored-images.ts';
import type { ExecutorChoice } from '../../../../shared/lanes/tasks.ts';
import type { EncodedAccess } from '../../../../shared/model/tasks/task-access.ts';
import { limitedAccess, nodeAccess } from '../../../workloads/exec/node.ts';
import type { AgentControllers } from '../../../orchestration/agent/agent.ts';
import type { Dependencies } from '../../../orchestration/agent/dependencies.ts';
import { noControllers } from '../../../orchestration/agent/no-controllers.ts';
import type { TaskDatabase } from '../../../orchestration/agent/task-database.ts';
import { type StatusUpdate, TaskThreads } from '../../../orchestration/agent/tasks.ts';
import {
  engineImagesService,
  imagePullsService,
} from '../../../workloads/images/pulled/service.ts';
import type { Dial } from '../../../workloads/images/sources.ts';
import type { WorkerEndpoint } from '../../../workloads/images/worker-endpoint.ts';
import { VolumeAgent } from '../../../workloads/volumes/worker/volume-agent.ts';
import { VolumeWork } from '../../../workloads/volumes/worker/volume-work.ts';
import { EngineMonitor } from '../executor/engine-monitor.ts';
import { withOffer, withRefusals } from '../offer.ts';
import type { WorkerLeases } from '../../../workloads/volumes/leases/node-leases.ts';
import { DEFAULT_ENGINE_SOCKET, type WorkerContext } from './context.ts';
import type { WorkerMonitoring } from './monitoring.ts';
import type { WorkerNetworking } from './networking.ts';

type Options = WorkerContext & {
  readonly dependencies: Dependencies;
  readonly leases: WorkerLeases;
  readonly monitoring: WorkerMonitoring;
  readonly networking: WorkerNetworking;
  readonly usedJoinAddress: () => string | undefined;
};

/** A refused copy of a disk that renewed the original's leases would prevent their failover. */
const NO_STANDBYS = {
  serveLeases: (): void => undefined,
  askStandby: (): Promise<never> => Promise.reject(new Error('the cluster refuses this node')),
};

export class WorkerExecution {
  controllers: TaskThreads | undefined;
  access: EncodedAccess | undefined;
  volumes: VolumeAgent | undefined;
  volumeWork: VolumeWork | undefined;
  /** The Docker Engine that runs this node's tasks, if one does. */
  engineSocket: string | undefined;
  #monitor: EngineMonitor | undefined;
  #imageEndpoint: Promise<WorkerEndpoint> | undefined;
  readonly #keptDir: string;
  readonly #pulledDir: string;
  readonly #options: Options;

  constructor(options: Options) {
    this.#options = options;
    this.#keptDir = join(options.directory, 'files');
    this.#pulledDir = join(options.directory, 'pulled-images');
  }

  get hasDiskFailed(): boolean {
    return this.#monitor?.hasDiskFailed === true;
  }

  /** The volumes and files whose only data this node has. */
  async held(): Promise<readonly string[]> {
    return (await this.volumes?.held(() => writtenFilesIn(this.#keptDir))) ?? [];
  }

  async start(
    executor: ExecutorChoice | undefined,
    database: TaskDatabase,
  ): Promise<AgentControllers> {
    const { hostname, taskThreads, offer, security, env, log } = this.#options;
    const { components, directory, dependencies, leases, monitoring, networking } = this.#options;
    const events = {
      onOpen: (tasks: readonly OpenTask[]) => networking.opened(tasks),
      onNames: (tasks: readonly NamedTask[]) => networking.mesh?.named(tasks),
      onBridge: async (bridge: Bridge) => (await networking.mesh?.bridge(bridge)) ?? false,
      onStatuses: async (updates: readonly StatusUpdate[]) => {
        for (const component of components.all) await component.onStatuses?.(updates);
      },
      onRunning: (taskId: string, container: RunningContainer) => {
        for (const component of components.all) component.onRunning?.(taskId, container);
      },
      onRemoved: (ids: readonly string[]) => {
        for (const component of components.all) component.onRemoved?.(ids);
      },
    };
    if (executor === undefined) return noControllers({ env, ...events });
    const { telemetry } = monitoring;
    const markersDir = join(directory, 'volumes');
    const threads = new TaskThreads({
      nodeId: security.identity.nodeId,
      hostname,
      executor: withRefusals(
        executor.kind === 'docker'
          ? {
              ...executor,
              markersDir,
              keptDir: this.#keptDir,
              pulledDir: this.#pulledDir,
              clusterHosts: this.#options.clusterHosts,
            }
          : executor,
        offer,
      ),
      threads: taskThreads,
      reboot: this.#options.reboot(),
      onSocket: this.#options.onSocket,
      onImageEndpoint: async () => (await this.#loadImageEndpoint()).address(),
      beforeRemoval: telemetry?.hasLogStore === true ? (id) => telemetry.drain(id) : undefined,
      log,
      source: {
        tasks: () => database.all(),
        secrets: () => dependencies.secrets(),
        configs: () => dependencies.configs(),
      },
      ...events,
    });
    if (executor.kind === 'docker') threads.fences.set(await leases.open());
    this.controllers = threads;
    const access = (this.access = limitedAccess(threads.access));
    await components.start({
      name: 'image endpoint',
      stop: async () => (await this.#imageEndpoint)?.stop(),
    });
    await components.start({
      name: 'controllers',
      services: [nodeAccess(access)],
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
        this.#options.usedJoinAddress(),
      ]);
      return [...addresses].flatMap((addr) => (addr ? () => connect({ nodeId: '', addr }) : []));
    };
    return (this.#imageEndpoint ??= import('../../../workloads/images/worker-endpoint.ts').then(
      (loaded) => new loaded.WorkerEndpoint(listenImages, managers, log),
    ));
  }

  async #startDockerParts(
    { socketPath = DEFAULT_ENGINE_SOCKET }: Extract<ExecutorChoice, { kind: 'docker' }>,
    controllers: TaskThreads,
  ): Promise<AgentControllers> {
    const { components, monitoring, log } = this.#options;
    const onChange = (): void => this.#options.agent()?.reconnect();
    this.engineSocket = socketPath;
    const monitor = (this.#monitor = new EngineMonitor({ socketPath, controllers, log, onChange }));
    await components.start({
      name: 'engine monitor',
      stop: () => monitor.stop(),
      onStatuses: (updates) => monitor.beforeReport(updates),
      onNode: (node) => monitor.onNode(node),
    });
    const volumes = (this.volumes = new VolumeAgent(controllers.volumes, log, this.#keptDir));
    await components.start({
      name: 'volumes',
      follow: (channel, signal) => volumes.follow(channel, signal),
    });
    const disks = async () => (await monitoring.telemetry?.disks.read()) ?? [];
    const images = engineImagesService({ socketPath, directory: this.#pulledDir, disks, log });
    const pulls = imagePullsService((request, signal) => controllers.pull(request, signal));
    await components.start({ name: 'engine images', services: [images, pulls] });
    await this.#startVolumeWork(socketPath, controllers);
    return monitor.controllers;
  }

  async #startVolumeWork(engineSocket: string, { fences }: TaskThreads): Promise<void> {
    const { components, directory, leases, networking, security, log } = this.#options;
    const work = new VolumeWork({
      engineSocket,
      directory,
      transferSocket: networking.transferSocket ?? '',
      markersDir: join(directory, 'volumes'),
      hostRoot: '/',
      imageEndpoint: async () => (await this.#loadImageEndpoint()).address(),
      leases,
      hasDiskFailed: () => this.hasDiskFailed,
      identity: () => security.identity,
      meshPort: async () => (await networking.mesh?.thread.port()) ?? 0,
      log,
    });
    this.volumeWork = work;
    const unwatch = security.watch(() => work.thread.renew());
    await components.start({
      name: 'volume work',
      services: work.services,
      start: () => work.thread.start(),
      stop: () => {
        unwatch();
        return work.thread.stop();
      },
      follow: (channel, signal) => work.follow(channel, signal),
    });
    await components.start({
      name: 'volume leases',
      start: () =>
        leases.start({
          volumes: this.#options.isRemoved ? NO_STANDBYS : work.thread,
          fence: (list) => fences.enforce(list),
          hasDiskFailed: () => this.hasDiskFailed,
        }),
      stop: () => leases.stop(),
      follow: (channel, signal) => leases.follow(channel, signal),
    });
  }
}
