/** Starts the components that record a worker's logs, resource usage, disks and killed processes. */
import { LOG_STORE } from '../../../../shared/model/monitoring/log-store.ts';
import { hasFullDisk } from '../../../../shared/model/nodes/disk-space.ts';
import type { ExecutorChoice } from '../../../../shared/lanes/tasks.ts';
import type { TaskDatabase } from '../../../orchestration/agent/task-database.ts';
import {
  AssignedTasks,
  type RecordedExecutor,
} from '../../../workloads/telemetry/assigned-tasks.ts';
import { Disks } from '../../../workloads/telemetry/disks.ts';
import { nodeLogServices } from '../../../workloads/telemetry/node-logs.ts';
import { diskUsageService, nodeUsageService } from '../../../workloads/telemetry/node-usage.ts';
import { Telemetry } from '../../../workloads/telemetry/thread.ts';
import { OomKills } from '../../../orchestration/agent/oom-kills.ts';
import { lastWatchdogKillMs } from '../../../orchestration/agent/watchdog-kill.ts';
import { ownUnit } from '../../../network/traffic/launch.ts';
import { readBootId } from '../../../orchestration/agent/resume-file.ts';
import { DEFAULT_ENGINE_SOCKET, type WorkerContext } from './context.ts';

type Options = WorkerContext & {
  readonly isRequestLogOff: () => boolean;
};

export class WorkerMonitoring {
  /** Undefined on a node that runs no real tasks. */
  telemetry: Telemetry | undefined;
  requestLog: Telemetry | undefined;
  disks: Disks | undefined;
  #oomKills: OomKills | undefined;
  #watchdogKillMs = 0;
  readonly #options: Options;

  constructor(options: Options) {
    this.#options = options;
  }

  async start(executor: ExecutorChoice | undefined, database: TaskDatabase): Promise<void> {
    await this.#startKills(database);
    if (executor === undefined) await this.#startWithoutTasks();
    else if (executor.kind !== 'simulated') await this.#startRecords(executor, database);
  }

  async watchDisks(onRead: (isFull: boolean) => void): Promise<void> {
    const watch = await this.disks?.watch(
      () => this.#options.agent()?.refresh(),
      (plugins) => onRead(hasFullDisk(plugins)),
    );
    await this.#options.components.start({
      name: 'disk watch',
      stop: () => watch?.[Symbol.dispose](),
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
      directory: this.#options.directory,
      key,
      bootId: await readBootId(),
      taskOf: (id) => database.get(id),
      log,
    }));
    await this.#options.components.start({
      name: 'out-of-memory kills',
      start: () => kills.start(),
      stop: () => kills.stop(),
      onStatuses: (updates) =>
        updates.forEach(({ taskId, status }) => kills.onStatus(taskId, status)),
      onRemoved: (ids) => ids.forEach((id) => kills.onRemoved(id)),
    });
  }

  #openTelemetry(engineSocket: string | undefined) {
    const { taskKey: key, logStoreBytes = LOG_STORE.bytesDefault, log } = this.#options;
    const directory = this.#options.directory;
    const telemetry = new Telemetry({
      directory,
      key,
      logStoreBytes,
      engineSocket,
      onOomKills: (taskId, count) => this.#oomKills?.onCount(taskId, count),
      log,
    });
    this.requestLog = telemetry;
    const services = nodeLogServices(telemetry, this.#options.isRequestLogOff);
    return { telemetry, services };
  }

  /** A node without an executor still has disks, and can be an entry node. */
  #startWithoutTasks(): Promise<void> {
    const { telemetry, services } = this.#openTelemetry(undefined);
    const { stateDir: directory, log } = this.#options;
    const disks = (this.disks = new Disks({ directory, engineSocket: undefined, log }));
    return this.#options.components.start({
      name: 'telemetry',
      services: [...services, diskUsageService(telemetry, disks, this.#kills)],
      start: () => telemetry.start(),
      stop: () => telemetry.stop(),
    });
  }

  async #startRecords(executor: RecordedExecutor, database: TaskDatabase): Promise<void> {
    const engineSocket =
      executor.kind === 'docker' ? (executor.socketPath ?? DEFAULT_ENGINE_SOCKET) : undefined;
    const { telemetry, services } = this.#openTelemetry(engineSocket);
    const tasks = new AssignedTasks(telemetry, executor, {
      awaitsRunning: executor.kind === 'docker',
    });
    await this.#options.components.start({
      name: 'telemetry',
      services: [...services, nodeUsageService(telemetry, this.#kills)],
      start: async () => {
        await telemetry.start();
        for (const { id, bytes } of database.all())
          tasks.restore(bytes, this.#options.reboot()?.taskIds.has(id));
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
    this.disks = telemetry.disks;
  }
}
