/** Which TCP connections lead to a task that is gone permanently (SPEC.md, rules VIP9 to VIP12 and VIP32 to VIP34). Pure. */
import type { PlannedTask, Targets } from './virtual-ip-plan.ts';

/** After a shorter outage, as in an update, connection attempts keep waiting. */
const LONG_OUTAGE_MS = 20_000;
/** An attempt that the kernel repeats sooner is left alone. */
const LATE_RETRY_MS = 3000;

type Connection = {
  readonly remoteAddress: string;
  readonly synRetryMs: number | undefined;
  readonly isAccepted?: boolean;
};

export type Members = {
  /** By address. */
  readonly tasks: ReadonlyMap<string, PlannedTask>;
  readonly virtualIps: ReadonlyMap<string, Targets>;
  /** The keys that have changed since the last update. Without them, all are compared. */
  readonly changed?: Readonly<Record<'tasks' | 'virtualIps', Iterable<string>>> | undefined;
};

/** What has happened since the last sweep. */
export type Departures = {
  /** The IDs of the tasks that have gone, by address. */
  readonly tasks: Map<string, string>;
  /** The virtual IPs whose connections are examined. */
  readonly virtualIps: Set<string>;
  /** Those that serve again, or still, or may at any moment, after one of their tasks has gone. */
  readonly serving: Set<string>;
};

export class GoneTasks {
  /** By address: the tasks that are not gone. */
  #present = new Map<string, PlannedTask>();
  #stored: Members['tasks'] | undefined;
  #listed: Members['tasks'] = new Map();
  #hasStarted = false;
  /** By address: the IDs of tasks that became unhealthy behind a silent tunnel, which is then no longer probed. */
  readonly #unreachable = new Map<string, string>();
  /** By address: the IDs of tasks that were fenced while they answered, and would keep taking writes. */
  readonly #fenced = new Map<string, string>();
  /** By virtual IP: since when it has had no task in place of one that has gone. */
  readonly #outages = new Map<string, number>();
  #virtualIps: Members['virtualIps'] = new Map();
  #departures: Departures | undefined;

  /** @param stored the tasks from before this process started */
  constructor(stored: Members['tasks'] | undefined) {
    this.#stored = stored;
  }

  update({ tasks, virtualIps, changed }: Members, nowMs: number): void {
    this.#listed = tasks;
    this.#virtualIps = virtualIps;
    if (!this.#hasStarted) {
      // Tasks may have gone while this process was not running.
      for (const one of virtualIps.keys()) this.#pending().virtualIps.add(one);
      this.#present = new Map(this.#stored ?? tasks);
      this.#stored = undefined;
      this.#hasStarted = true;
    }
    const isDown = (virtualIp: string): boolean =>
      (virtualIps.get(virtualIp)?.kind ?? 'healthy') !== 'healthy';
    const addresses =
      changed?.tasks ??
      new Set([
        ...this.#present.keys(),
        ...this.#unreachable.keys(),
        ...this.#fenced.keys(),
        ...tasks.keys(),
      ]);
    for (const address of addresses) {
      const old = this.#present.get(address);
      this.#judge(address, old, tasks.get(address));
      if (old === undefined || this.#present.get(address)?.taskId === old.taskId) continue;
      const { taskId, virtualIp } = old;
      this.#pending().tasks.set(address, taskId);
      if (virtualIp === undefined) continue;
      this.#pending().virtualIps.add(virtualIp);
      // After a failover, clients must not wait for their next SYN, however short the outage was.
      const sinceMs = this.#fenced.has(address) ? -Infinity : nowMs;
      if (isDown(virtualIp)) this.#outages.getOrInsert(virtualIp, sinceMs);
      else this.#pending().serving.add(virtualIp);
    }
    for (const virtualIp of changed?.virtualIps ?? this.#outages.keys()) {
      const sinceMs = this.#outages.get(virtualIp);
      if (sinceMs === undefined || isDown(virtualIp)) continue;
      this.#outages.delete(virtualIp);
      this.#endLongWaits(virtualIp, nowMs - sinceMs);
    }
  }

  /** Whether a task is starting in place of one that has gone, so that `take` must be called again soon. */
  get awaitsSuccessor(): boolean {
    return this.#outages.keys().some((virtualIp) => this.#isStarting(virtualIp));
  }

  /** Undefined if no sweep is needed. */
  take(nowMs: number): Departures | undefined {
    // No plan announces that a starting task listens.
    for (const [virtualIp, sinceMs] of this.#outages)
      if (this.#isStarting(virtualIp)) this.#endLongWaits(virtualIp, nowMs - sinceMs);
    const departures = this.#departures;
    this.#departures = undefined;
    return departures;
  }

  /**
   * Judges by the latest plan, which may be newer than the departures.
   * @param translated looks up the task that a connection to a virtual IP leads to
   */
  isStale(
    { remoteAddress, synRetryMs, isAccepted = false }: Connection,
    departures: Departures,
    translated: () => string | undefined,
  ): boolean {
    // A replaced task may still be at work, if only its daemon has failed.
    if (isAccepted && this.#listed.has(remoteAddress)) return false;
    if (!departures.virtualIps.has(remoteAddress)) return this.hasLeft(remoteAddress, departures);
    const task = translated() ?? remoteAddress;
    const reached = this.#present.get(task);
    if (task !== remoteAddress && (reached === undefined || this.hasLeft(task, departures)))
      return true;
    const isLate = synRetryMs !== undefined && synRetryMs > LATE_RETRY_MS;
    return isLate && reached?.isHealthy !== true && departures.serving.has(remoteAddress);
  }

  /** Also true if another task has the address now. */
  hasLeft(address: string, { tasks }: Departures): boolean {
    return tasks.has(address) && this.#present.get(address)?.taskId !== tasks.get(address);
  }

  #judge(address: string, old: PlannedTask | undefined, task: PlannedTask | undefined): void {
    const wasSilent = old?.taskId === task?.taskId && old?.isHealthy === true && old.isSilent;
    const isUnreachable =
      task?.isHealthy === false && (wasSilent || this.#unreachable.get(address) === task.taskId);
    if (isUnreachable) this.#unreachable.set(address, task.taskId);
    else this.#unreachable.delete(address);
    const hasAnswered = old?.taskId === task?.taskId && old?.isHealthy === true && !old.isSilent;
    const isFenced =
      task?.isAbandoned === true &&
      !task.isHealthy &&
      (task.isLocal ||
        (hasAnswered && !task.isSilent) ||
        this.#fenced.get(address) === task.taskId);
    if (isFenced) this.#fenced.set(address, task.taskId);
    else this.#fenced.delete(address);
    // Until another task serves, a client would only wait for that, and an unreachable one may return.
    const isGone =
      task === undefined || isFenced || (task.isServiceUp && (task.isAbandoned || isUnreachable));
    if (isGone) this.#present.delete(address);
    else this.#present.set(address, task);
  }

  #isStarting(virtualIp: string): boolean {
    return this.#virtualIps.get(virtualIp)?.kind === 'starting';
  }

  /** A client's kernel repeats its SYN ever more rarely, and would miss the service's return by up to a minute. */
  #endLongWaits(virtualIp: string, outageMs: number): void {
    if (outageMs < LONG_OUTAGE_MS) return;
    this.#pending().virtualIps.add(virtualIp);
    this.#pending().serving.add(virtualIp);
  }

  #pending(): Departures {
    return (this.#departures ??= { tasks: new Map(), virtualIps: new Set(), serving: new Set() });
  }
}
