/** Starts the components that carry a worker's traffic: port probe, traffic process, HTTP proxy and mesh. */
import type { OpenTask } from '../../../../shared/lanes/mesh.ts';
import type { ExecutorChoice } from '../../../../shared/lanes/tasks.ts';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import { type PluginDescription, TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskDatabase } from '../../../orchestration/agent/task-database.ts';
import { transferSocketIn } from '../../../workloads/volumes/worker/volume-work.ts';
import { endTrafficProcesses, TrafficSupervisor } from '../../../network/traffic/supervisor.ts';
import { CacheFile } from '../../../orchestration/agent/cache-file.ts';
import { NodeEdge } from '../../../network/https/node.ts';
import { MeshFile } from '../../../network/mesh/mesh-file.ts';
import { type MeshSettings, NodeMesh } from '../../../network/mesh/node.ts';
import { PortProbe } from '../../../network/mesh/port-probe.ts';
import { taskPortsService } from '../../../network/mesh/task-ports.ts';
import { REAL_TURNS } from '../../../base/kit/turns.ts';
import type { WorkerContext } from './context.ts';
import type { WorkerMonitoring } from './monitoring.ts';

type Options = WorkerContext & {
  readonly monitoring: WorkerMonitoring;
};

export class WorkerNetworking {
  mesh: NodeMesh | undefined;
  edge: NodeEdge | undefined;
  transferSocket: string | undefined;
  #supervisor: TrafficSupervisor | undefined;
  #probe: PortProbe | undefined;
  readonly #options: Options;

  constructor(options: Options) {
    this.#options = options;
  }

  async start(executor: ExecutorChoice | undefined, database: TaskDatabase): Promise<void> {
    const runsContainers = executor?.kind === 'docker';
    if (runsContainers) this.transferSocket = transferSocketIn(this.#options.directory);
    if (executor !== undefined && executor.kind !== 'simulated')
      await this.#startProbe(runsContainers, database);
    await this.#openTraffic(runsContainers, database);
    if (!this.#options.isRemoved) await this.#startMesh(runsContainers, database);
  }

  opened(tasks: readonly OpenTask[]): void {
    this.mesh?.opened(tasks);
    this.edge?.opened(tasks);
    this.#probe?.opened(tasks);
  }

  faults(): PluginDescription[] {
    const name = this.#supervisor?.problem ?? '';
    return name === '' ? [] : [{ type: FACTS.trafficFault, name }];
  }

  #startProbe(runsContainers: boolean, database: TaskDatabase): Promise<void> {
    const probe = (this.#probe = new PortProbe({
      runsContainers,
      taskOf: (id) => database.get(id),
      turns: REAL_TURNS,
      wallMs: this.#options.env.nowMs,
      log: this.#options.log,
    }));
    return this.#options.components.start({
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
      data: { publish, listen, runsContainers, transferSocket: this.transferSocket },
      settings: [security.identity.nodeId, edge],
      hasEnded: (id) => (database.status(id)?.state ?? TaskState.REMOVE) > TaskState.RUNNING,
      onChange: () => this.#options.agent()?.refresh(),
      log,
    }));
    // The mesh stops it, unless the node's start fails before that runs.
    await this.#options.components.start({
      name: 'traffic',
      stop: () => supervisor.stop(undefined),
    });
  }

  async #startMesh(runsContainers: boolean, database: TaskDatabase): Promise<void> {
    const { mesh: settings, taskKey: key, isNewNode, security, log } = this.#options;
    if (settings === undefined) return;
    const file = await MeshFile.open({ directory: this.#options.directory, key, isNewNode, log });
    const { transferSocket } = this;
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
    await this.#options.components.start({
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
    const { taskKey: key, monitoring, log } = this.#options;
    const edge = new NodeEdge({
      listen: { http: [], https: [], ...settings.edge },
      traffic: mesh.thread.traffic,
      onNodes: (nodes) => mesh.thread.peers.setRoutedNodes(nodes),
      onBackends: (backends) => mesh.delayedDrains.setBackends('routes', backends),
      onRequests: (batch) => monitoring.requestLog?.logRequests(batch),
      onCounted: (added) => monitoring.requestLog?.countRequests(added),
      onServices: (services) => this.#probe?.setRouted(services),
      openFile: (name, content, encode) =>
        new CacheFile({ directory: this.#options.directory, name, content, key, encode, log }),
      log,
    });
    await this.#options.components.start({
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
    this.edge = mesh.edge = edge;
  }
}
