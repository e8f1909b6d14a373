/** Watches a node's Docker Engine and its disk, and puts an outage into the node's description. */
import { availableParallelism, hostname, machine, totalmem } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type EngineOutage,
  engineOutageOf,
  withEngineOutage,
} from '../../../../shared/model/nodes/engine-outage.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeDescription, NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import type { AgentControllers } from '../../../orchestration/agent/agent.ts';
import type { StatusUpdate } from '../../../orchestration/agent/tasks.ts';
import { engineStorage } from '../../../base/kit/engine-info.ts';
import { pingEngine } from '../../../base/kit/ping-engine.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import type { Log } from '../../../log.ts';
import { DiskProbe, type DiskProbeOptions } from './disk-probe.ts';

type Timing = { readonly periodMs: number; readonly timeoutMs: number; readonly graceMs: number };

const TIMING: Timing = { periodMs: 1000, timeoutMs: 10_000, graceMs: 30_000 };

export type EngineMonitorOptions = {
  readonly socketPath: string;
  readonly controllers: AgentControllers;
  readonly log: Log;
  /** The agent must end its session and open one with a new description. */
  readonly onChange: () => void;
  readonly timing?: Timing;
  /** Replaced in tests. */
  readonly probe?: Partial<DiskProbeOptions>;
};

type Outage = {
  readonly reason: string;
  /** The engine responds to pings, but cannot describe itself: a ping does not end this outage. */
  readonly isPartial: boolean;
  readonly graceTimer: NodeJS.Timeout;
  isLost: boolean;
};

export class EngineMonitor {
  readonly #options: EngineMonitorOptions;
  readonly #timing: Timing;
  readonly #stopping = new AbortController();
  readonly #disk: DiskProbe;
  #outage: Outage | undefined;
  /** Present while the node stays disconnected from a leader that ignores outages. */
  #withdrawal: PromiseWithResolvers<void> | undefined;
  #lastDescription: NodeDescription | undefined;

  constructor(options: EngineMonitorOptions) {
    this.#options = options;
    this.#timing = options.timing ?? TIMING;
    const { signal } = this.#stopping;
    this.#disk = new DiskProbe({
      findRoot: async () => (await engineStorage(options.socketPath, signal)).root,
      onChange: () => this.#onDisk(),
      signal,
      ...options.probe,
    });
    void this.#watch();
  }

  get hasDiskFailed(): boolean {
    return this.#disk.failure !== undefined;
  }

  /** A failed disk has had its grace period, and explains an engine that is down with it. */
  get #reported(): EngineOutage | undefined {
    const reason = this.#disk.failure;
    return reason === undefined ? this.#outage : { reason, isLost: true, isDisk: true };
  }

  stop(): void {
    this.#stopping.abort();
    clearTimeout(this.#outage?.graceTimer);
  }

  /** The same controllers, which also describe the node while its engine is down. */
  get controllers(): AgentControllers {
    const { controllers } = this.#options;
    return {
      assign: (tasks) => controllers.assign(tasks),
      remove: (ids) => controllers.remove(ids),
      changeSecrets: (...change) => controllers.changeSecrets(...change),
      changeConfigs: (...change) => controllers.changeConfigs(...change),
      replaceDependencies: (...all) => controllers.replaceDependencies(...all),
      logs: (...request) => controllers.logs(...request),
      describe: () => this.#describe(),
    };
  }

  /**
   * Call before statuses are reported. Containers that ended during an outage are noticed as soon as the engine
   * is back. The leader must learn of the recovery first, or it could not place their replacements here.
   */
  async beforeReport(updates: readonly StatusUpdate[]): Promise<void> {
    if (this.#outage?.isPartial !== false) return;
    if (updates.some(({ status }) => status.state > TaskState.RUNNING)) await this.#ping();
  }

  /**
   * Takes this node as the leader has stored it. A leader that leaves it READY after the grace period does not
   * know about outages, and replaces the tasks only if the node's heartbeats stop.
   */
  onNode({ description, status }: Node): void {
    if (this.#reported?.isLost !== true || this.#withdrawal !== undefined) return;
    if (status.state !== NodeStatusState.READY || engineOutageOf(description)?.isLost !== true) {
      return;
    }
    this.#withdrawal = Promise.withResolvers();
    this.#options.log.warn(
      {},
      'the leader ignores engine outages; disconnecting until the Docker Engine is back, so that tasks are replaced',
    );
    this.#options.onChange();
  }

  async #describe(): Promise<NodeDescription> {
    await this.#disk.started;
    await this.#withdrawal?.promise;
    if (this.#outage === undefined && this.#lastDescription === undefined) await this.#ping();
    if (this.#reported === undefined) await this.#askForDescription();
    const description = this.#lastDescription ?? hostDescription();
    const outage = this.#reported;
    return outage === undefined ? description : withEngineOutage(description, outage);
  }

  async #watch(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      await (this.#outage?.isPartial === true ? this.#askForDescription() : this.#ping());
      await sleep(this.#timing.periodMs, undefined, { signal }).catch(() => undefined);
    }
  }

  async #ping(): Promise<void> {
    const { socketPath } = this.#options;
    const failure = await pingEngine(socketPath, this.#timing.timeoutMs, this.#stopping.signal);
    if (failure !== undefined) this.#fail(failure.reason, false);
    else if (this.#outage?.isPartial === false) this.#recover();
  }

  async #askForDescription(): Promise<void> {
    const { controllers, socketPath } = this.#options;
    const { promise: late, reject } = Promise.withResolvers<never>();
    const expire = (): void => reject(new Error(`no response at ${socketPath}`));
    const timer = setTimeout(expire, this.#timing.timeoutMs).unref();
    try {
      this.#lastDescription = await Promise.race([controllers.describe(), late]);
      if (this.#outage?.isPartial === true) this.#recover();
    } catch (error) {
      this.#fail(whyOf(error), true);
    } finally {
      clearTimeout(timer);
    }
  }

  #fail(reason: string, isPartial: boolean): void {
    if (this.#outage !== undefined || this.#stopping.signal.aborted) return;
    const { log, onChange } = this.#options;
    const graceTimer = setTimeout(() => {
      outage.isLost = true;
      log.warn(
        { reason },
        "the Docker Engine is still down; this node's tasks will be replaced if other nodes can run them",
      );
      onChange();
    }, this.#timing.graceMs);
    const outage: Outage = { reason, isPartial, graceTimer, isLost: false };
    this.#outage = outage;
    log.warn({ reason }, 'waiting for the Docker Engine; this node takes no tasks until it is up');
    onChange();
  }

  #recover(): void {
    clearTimeout(this.#outage?.graceTimer);
    this.#outage = undefined;
    this.#disk.forgetRoot();
    const effect = this.hasDiskFailed ? '' : '; this node takes tasks again';
    this.#options.log.info({}, `the Docker Engine is up${effect}`);
    this.#changed();
  }

  #onDisk(): void {
    const { log } = this.#options;
    const reason = this.#disk.failure;
    if (reason === undefined) log.info({}, "the disk with Docker's volumes works again");
    else
      log.error(
        { reason },
        "the disk with Docker's volumes has failed; this node counts as down until it can write there",
      );
    this.#changed();
  }

  #changed(): void {
    if (this.#reported?.isLost !== true) {
      this.#withdrawal?.resolve();
      this.#withdrawal = undefined;
    }
    this.#options.onChange();
  }
}

/** For a node that has not reached its engine since it started. The empty engine version marks it as partial. */
const hostDescription = (): NodeDescription =>
  NodeDescription.create({
    hostname: hostname(),
    platform: { architecture: machine(), os: 'linux' },
    resources: { nanoCpus: availableParallelism() * 1e9, memoryBytes: totalmem() },
    engine: { plugins: [{ type: FACTS.runtime, name: 'docker' }] },
  });
