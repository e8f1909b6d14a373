/**
 * The port probe: checks whether this node's tasks listen on their routed and published TCP ports, by reading their
 * sockets from the kernel. It only reports, and restarts nothing (PRB85 to PRB87).
 */
import { connect } from 'node:net';
import {
  type Listener,
  type Namespace,
  namespaceOf,
  OWN_NAMESPACE,
  readListeners,
} from '../../../shared/host/listening.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type { OpenTask } from '../../../shared/lanes/mesh.ts';
import type { RunningContainer } from '../../../shared/lanes/telemetry.ts';
import { isLoopback } from '../../../shared/model/nodes/engines.ts';
import { isUp } from '../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { EdgeService } from '../../../shared/wire/gen/edge.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import type { ProbeResult, ReportProbesRequest } from '../../../shared/wire/gen/routes.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { StatusUpdate } from '../../orchestration/agent/tasks.ts';
import type { Cancel, Turns } from '../../base/kit/turns.ts';
import type { Log } from '../../log.ts';
import { type ProbedPort, ProbedTask } from './core/probed-task.ts';

/** How often a task is checked, and how much time each read reserves, which bounds the cost on a node with many tasks. */
const PACE = {
  /** A new task, or one whose port may open at any moment. */
  eager: { periodMs: 500, readMs: 5 },
  resting: { periodMs: 10_000, readMs: 150 },
} as const;
/** A read of /proc reserves this many times as much. */
const COSTLY_FACTOR = 30;
/** Reads may run this far ahead of their pace, so that the node wakes once for several. */
const BURST_MS = 2000;
const CONNECT_MS = 250;

type Pace = keyof typeof PACE;
type ByPort = ReadonlyMap<number, readonly Listener[]> | undefined;

type Entry = {
  readonly task: ProbedTask;
  readonly host: string;
  pace: Pace;
  dueMs: number;
  confirmAtMs: number;
  namespace?: Namespace | undefined;
  result?: ProbeResult | undefined;
};

const acceptsConnection = ({ host, port }: ProbedPort): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect({ host, port, timeout: CONNECT_MS }, () => finish(true));
    const finish = (isAccepted: boolean): void => {
      socket.destroy();
      resolve(isAccepted);
    };
    socket.on('timeout', () => finish(false)).on('error', () => finish(false));
  });

const HOST = { namespaceOf, readListeners, acceptsConnection };

export type PortProbeOptions = {
  readonly runsContainers: boolean;
  /** The stored task. */
  readonly taskOf: (taskId: string) => Uint8Array | undefined;
  readonly turns: Pick<Turns, 'nowMs' | 'after'>;
  /** The clock of the times in statuses. */
  readonly wallMs: () => number;
  readonly log: Log;
  readonly host?: typeof HOST;
};

export class PortProbe {
  readonly #options: PortProbeOptions;
  readonly #host: typeof HOST;
  readonly #entries = new Map<string, Entry>();
  readonly #containers = new Map<string, RunningContainer>();
  /** Until when the reads so far have reserved each pace. */
  readonly #reservedMs: Record<Pace, number> = { eager: 0, resting: 0 };
  #routed = new Map<string, Pick<EdgeService, 'ports' | 'oldPorts'>>();
  #timer: { readonly dueMs: number; readonly cancel: Cancel } | undefined;
  #isChecking = false;
  #isStopped = false;
  #onChanged: (() => void) | undefined;

  constructor(options: PortProbeOptions) {
    this.#options = options;
    this.#host = options.host ?? HOST;
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#entries.clear();
  }

  running(taskId: string, container: RunningContainer): void {
    this.#containers.set(taskId, container);
    const entry = this.#entries.get(taskId);
    if (entry === undefined) return;
    entry.namespace = undefined;
    this.#checkSoon(entry);
  }

  opened(tasks: readonly OpenTask[]): void {
    const { taskOf, turns, wallMs, runsContainers: isContainer } = this.#options;
    for (const { taskId, address } of tasks) {
      const bytes = this.#entries.has(taskId) ? undefined : taskOf(taskId);
      if (bytes === undefined || address === undefined) continue;
      const stored = Task.decode(bytes);
      // A new task's status may not be stored yet.
      const isStored = isUp(stored, undefined);
      const ageMs = isStored ? Math.max(0, wallMs() - millisOf(stored.status.timestamp)) : 0;
      const runningSinceMs = turns.nowMs() - ageMs;
      const task = new ProbedTask({ task: stored, address, isContainer, runningSinceMs });
      task.setRouted(this.#routed.get(task.serviceId));
      const entry: Entry = {
        task,
        host: address.host,
        pace: 'eager',
        dueMs: Infinity,
        confirmAtMs: 0,
      };
      this.#entries.set(taskId, entry);
      this.#checkSoon(entry);
    }
  }

  statuses(updates: readonly StatusUpdate[]): void {
    this.gone(
      updates.flatMap(({ taskId, status }) => (status.state > TaskState.RUNNING ? taskId : [])),
    );
  }

  gone(taskIds: readonly string[]): void {
    for (const id of taskIds) {
      if (this.#entries.get(id)?.result !== undefined) this.#onChanged?.();
      this.#entries.delete(id);
      this.#containers.delete(id);
    }
  }

  setRouted(services: readonly EdgeService[]): void {
    const before = this.#routed;
    const routed = new Map(services.map(({ id, ports, oldPorts }) => [id, { ports, oldPorts }]));
    if (deepEqual([...before], [...routed])) return;
    this.#routed = routed;
    for (const entry of this.#entries.values()) {
      const { serviceId } = entry.task;
      if (deepEqual(before.get(serviceId), routed.get(serviceId))) continue;
      entry.task.setRouted(routed.get(serviceId));
      this.#checkSoon(entry);
    }
  }

  /** Undefined if a running task shares its network with the host or another task, whose listeners would pass for its own. */
  async ownNetworkOf(taskId: string): Promise<{ host: string; namespace: Namespace } | undefined> {
    const host = this.#entries.get(taskId)?.host ?? '';
    const namespace = await this.#namespaceOf(taskId);
    if (host === '' || isLoopback(host) || namespace === undefined) return undefined;
    for (const [id, other] of this.#entries) {
      if (other.host === '' && (await this.#namespaceOf(id))?.key === namespace.key)
        return undefined;
    }
    return { host, namespace };
  }

  readonly watch = (changed: () => void): void => {
    this.#onChanged = changed;
  };

  /** A node without probed tasks still reports once, because the leader may have a report from before its restart. */
  readonly read = (): ReportProbesRequest => {
    const groups = new Map<string, { serviceId: string; taskIds: string[]; result: ProbeResult }>();
    for (const { task, result } of this.#entries.values()) {
      if (result === undefined) continue;
      const { id, serviceId } = task;
      const key = serviceId + JSON.stringify(result);
      groups.getOrInsert(key, { serviceId, taskIds: [], result }).taskIds.push(id);
    }
    return { groups: [...groups.values()] };
  };

  #checkSoon(entry: Entry): void {
    if (entry.task.ports.length === 0 && entry.result === undefined) return;
    entry.pace = 'eager';
    entry.dueMs = this.#options.turns.nowMs();
    this.#wakeAt(this.#startMs(entry));
  }

  #startMs({ pace, dueMs }: Entry): number {
    return Math.max(dueMs, this.#reservedMs[pace]);
  }

  #wakeAt(dueMs: number): void {
    if (this.#isStopped || this.#isChecking || dueMs >= (this.#timer?.dueMs ?? Infinity)) return;
    const { turns } = this.#options;
    this.#timer?.cancel();
    this.#timer = { dueMs, cancel: turns.after(dueMs - turns.nowMs(), () => void this.#round()) };
  }

  async #round(): Promise<void> {
    const { turns, log } = this.#options;
    this.#timer = undefined;
    this.#isChecking = true;
    const nowMs = turns.nowMs();
    const due = [...this.#entries.values()]
      .filter(({ pace, dueMs }) => dueMs <= nowMs + PACE[pace].periodMs / 4)
      .toSorted((a, b) => a.dueMs - b.dueMs);
    const read = new Map<string, ByPort>();
    for (const entry of due) {
      const isFree = read.has(entry.namespace?.key ?? '');
      if (this.#isStopped || (!isFree && this.#reservedMs[entry.pace] > nowMs + BURST_MS)) continue;
      await this.#check(entry, read).catch((error: unknown) => {
        log.warn({ error, taskId: entry.task.id }, "cannot check a task's ports");
      });
    }
    this.#isChecking = false;
    this.#wakeAt(
      this.#entries
        .values()
        .reduce((first, each) => Math.min(first, this.#startMs(each)), Infinity),
    );
  }

  /** @param read the namespaces that this round has read, which tasks on the host's network share */
  async #check(entry: Entry, read: Map<string, ByPort>): Promise<void> {
    const { task, pace } = entry;
    const { nowMs } = this.#options.turns;
    const restMs = nowMs() + PACE.resting.periodMs;
    [entry.pace, entry.dueMs] = ['resting', task.ports.length === 0 ? Infinity : restMs];
    const namespace = (entry.namespace ??= await this.#namespaceOf(task.id));
    if (namespace === undefined) this.#reserve(pace, 1);
    else if (!read.has(namespace.key)) read.set(namespace.key, await this.#read(namespace, pace));
    task.observe(namespace && read.get(namespace.key), nowMs());
    if (namespace !== undefined) await this.#confirm(entry, namespace);
    if (task.isExpecting(nowMs())) {
      entry.pace = 'eager';
      entry.dueMs = Math.min(entry.dueMs, nowMs() + PACE.eager.periodMs);
    }
    const result = task.result(nowMs());
    if (deepEqual(result, entry.result)) return;
    entry.result = result;
    this.#onChanged?.();
  }

  async #namespaceOf(taskId: string): Promise<Namespace | undefined> {
    if (!this.#options.runsContainers) return OWN_NAMESPACE;
    const container = this.#containers.get(taskId);
    return container && this.#host.namespaceOf(container.id, container.pid);
  }

  #reserve(pace: Pace, reads: number): void {
    const fromMs = Math.max(this.#reservedMs[pace], this.#options.turns.nowMs());
    this.#reservedMs[pace] = fromMs + reads * PACE[pace].readMs;
  }

  async #read(namespace: Namespace, pace: Pace): Promise<ByPort> {
    const { found, wasCostly } = await this.#host.readListeners(namespace);
    this.#reserve(pace, wasCostly ? COSTLY_FACTOR : 1);
    return found && Map.groupBy(found, ({ port }) => port);
  }

  /** Connects only where the kernel shows no listener, and never again once that has reached a program. */
  async #confirm(entry: Entry, namespace: Namespace): Promise<void> {
    const { task } = entry;
    const { nowMs } = this.#options.turns;
    const port = task.portToConfirm;
    if (port === undefined || nowMs() < entry.confirmAtMs) return;
    entry.confirmAtMs = nowMs() + PACE.resting.periodMs;
    if (!(await this.#host.acceptsConnection(port))) return;
    // The program may have begun to listen meanwhile.
    const listeners = await this.#read(namespace, 'eager');
    task.observe(listeners, nowMs());
    task.hidesListeners = task.portToConfirm?.target === port.target;
    task.observe(listeners, nowMs());
  }
}
