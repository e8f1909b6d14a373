/** Watches a node's Docker Engine, and puts an outage into the node's description. */
import { availableParallelism, hostname, machine, totalmem } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { RUNTIME_PLUGIN } from '../../../shared/model/plugins.ts';
import { engineOutageOf, withEngineOutage } from '../../../shared/model/engine-outage.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeDescription, NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import type { AgentControllers } from '../../agent/agent.ts';
import type { StatusUpdate } from '../../agent/tasks.ts';
import { pingEngine } from '../../kit/ping-engine.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import type { Log } from '../../log.ts';

type Timing = { readonly periodMs: number; readonly timeoutMs: number; readonly graceMs: number };

const TIMING: Timing = { periodMs: 1000, timeoutMs: 10_000, graceMs: 30_000 };

export type EngineMonitorOptions = {
  readonly socketPath: string;
  readonly controllers: AgentControllers;
  readonly log: Log;
  /** The agent must end its session and open one with a new description. */
  readonly onChange: () => void;
  readonly timing?: Timing;
};

type Outage = {
  readonly reason: string;
  /** The engine responds to pings, but cannot describe itself: a ping does not end this outage. */
  readonly isPartial: boolean;
  readonly graceTimer: NodeJS.Timeout;
  isLost: boolean;
  /** Present while the node stays disconnected from a leader that ignores outages. */
  withdrawal?: PromiseWithResolvers<void>;
};

export class EngineMonitor {
  readonly #options: EngineMonitorOptions;
  readonly #timing: Timing;
  readonly #stopping = new AbortController();
  #outage: Outage | undefined;
  #lastDescription: NodeDescription | undefined;

  constructor(options: EngineMonitorOptions) {
    this.#options = options;
    this.#timing = options.timing ?? TIMING;
    void this.#watch();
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
    const outage = this.#outage;
    if (outage?.isLost !== true || outage.withdrawal !== undefined) return;
    if (status.state !== NodeStatusState.READY || engineOutageOf(description)?.isLost !== true) {
      return;
    }
    outage.withdrawal = Promise.withResolvers();
    this.#options.log.warn(
      {},
      'the leader ignores engine outages; disconnecting until the Docker Engine is back, so that tasks are replaced',
    );
    this.#options.onChange();
  }

  async #describe(): Promise<NodeDescription> {
    await this.#outage?.withdrawal?.promise;
    if (this.#outage === undefined && this.#lastDescription === undefined) await this.#ping();
    if (this.#outage === undefined) await this.#askForDescription();
    const description = this.#lastDescription ?? hostDescription();
    return this.#outage === undefined ? description : withEngineOutage(description, this.#outage);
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
      log.warn({ reason }, "the Docker Engine is still down; this node's tasks will be replaced");
      onChange();
    }, this.#timing.graceMs);
    const outage: Outage = { reason, isPartial, graceTimer, isLost: false };
    this.#outage = outage;
    log.warn({ reason }, 'waiting for the Docker Engine; this node takes no tasks until it is up');
    onChange();
  }

  #recover(): void {
    const outage = this.#outage;
    this.#outage = undefined;
    clearTimeout(outage?.graceTimer);
    outage?.withdrawal?.resolve();
    this.#options.log.info({}, 'the Docker Engine is up; this node takes tasks again');
    this.#options.onChange();
  }
}

/** For a node that has not reached its engine since it started. The empty engine version marks it as partial. */
const hostDescription = (): NodeDescription =>
  NodeDescription.create({
    hostname: hostname(),
    platform: { architecture: machine(), os: 'linux' },
    resources: { nanoCpus: availableParallelism() * 1e9, memoryBytes: totalmem() },
    engine: { plugins: [{ type: RUNTIME_PLUGIN, name: 'docker' }] },
  });
