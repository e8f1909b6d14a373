/**
 * Tracks the tasks that keep their traffic although their node has timed out (AWAY1). The leader cannot tell a dead
 * host from a silent daemon or Docker Engine, whose containers and proxies still answer. Ports, routes, names and virtual IPs all follow
 * this list. While no node has timed out, the cost is one check per change. Pure.
 */
import { hasFailedDisk } from '../../../../shared/model/nodes/engine-outage.ts';
import { isTimedOut, isUnresponsive } from '../../../../shared/model/nodes/node-status.ts';
import { isServingBackend, trafficClass } from '../../../../shared/model/tasks/task-condition.ts';
import { addCount, type NodeCounts } from '../../../../shared/model/networks/task-counts.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import type { TaskTest } from './network-index.ts';
import { isReachable, withUpdates } from './sidelined.ts';

/** A service with a running task on a node that has timed out. */
type Affected = {
  /** While this task serves, the others need not be read. */
  readonly servingId?: string;
  /** The node of each last resort, by task. */
  readonly tasks: ReadonlyMap<string, string>;
};

const NO_TASKS: Affected['tasks'] = new Map();

const hasRun = ({ state }: TaskRow): boolean =>
  state >= TaskState.RUNNING && state !== TaskState.REJECTED;

/**
 * A dead host's task is listed as running for a day. It must not get traffic again whenever its successor restarts.
 * The successors of a global task are those on the other nodes.
 */
const hasSuccessor = (row: TaskRow, ofSlot: readonly TaskRow[] = []): boolean =>
  ofSlot.some(
    (other) =>
      hasRun(other) &&
      (row.slot === 0 ? other.nodeId !== row.nodeId : other.createdAtMs > row.createdAtMs),
  );

export class LastResorts {
  readonly #isFenced: TaskTest;
  readonly #silentIds = new Set<string>();
  readonly #services = new Map<string, Affected>();

  constructor(view: View, isFenced: TaskTest) {
    this.#isFenced = isFenced;
    for (const { id } of view.nodes.all()) this.#setNode(id, view);
    for (const id of this.#services.keys()) this.#judge(id, view);
  }

  readonly has = (row: TaskRow): boolean =>
    this.#services.get(row.serviceId)?.tasks.has(row.id) === true;

  counts(): NodeCounts {
    const counts = new Map<string, Map<string, number>>();
    for (const [serviceId, { tasks }] of this.#services)
      for (const nodeId of tasks.values())
        addCount(counts.getOrInsert(nodeId, new Map()), serviceId, 1);
    return counts;
  }

  /** Applies a commit. If tasks have joined or left the list, returns the commit's changes and one more for each. */
  commit(changes: readonly Change[], view: View): readonly Change[] | undefined {
    const touched = new Set<string>();
    let touchesAll = false;
    for (const change of changes) {
      if (change.kind === 'node') this.#setNode(change.object.id, view);
      if (this.#silentIds.size + this.#services.size === 0) continue;
      touchesAll ||= change.kind !== 'task';
      if (change.kind !== 'task') continue;
      const { object } = change;
      if (this.#silentIds.has(object.nodeId)) this.#addTask(object);
      const old = change.action === 'update' ? change.old : object;
      if (Math.max(old.state, object.state) >= TaskState.RUNNING) touched.add(object.serviceId);
    }
    const flipped = [...(touchesAll ? this.#services.keys() : touched)].flatMap((id) =>
      this.#judge(id, view),
    );
    return flipped.length === 0 ? undefined : withUpdates(changes, flipped, view);
  }

  #setNode(nodeId: string, view: View): void {
    const node = view.nodes.get(nodeId);
    const mayServe = isTimedOut(node) || (isUnresponsive(node) && !hasFailedDisk(node));
    if (!mayServe) return void this.#silentIds.delete(nodeId);
    this.#silentIds.add(nodeId);
    for (const row of view.tasks.byNode(nodeId)) this.#addTask(row);
  }

  #addTask(row: TaskRow): void {
    if (trafficClass(row) !== 'none')
      this.#services.getOrInsert(row.serviceId, { tasks: NO_TASKS });
  }

  /** Returns the IDs of the tasks that have joined or left the list. */
  #judge(serviceId: string, view: View): readonly string[] {
    const before = this.#services.get(serviceId);
    const serving = before?.servingId === undefined ? undefined : view.tasks.get(before.servingId);
    const isSettled = this.#silentIds.size > 0 && serving && isServingBackend(serving, view);
    if (before === undefined || isSettled) return [];
    const now = this.#read(serviceId, view);
    if (now === undefined) this.#services.delete(serviceId);
    else this.#services.set(serviceId, now);
    return [...new Set(before.tasks.keys()).symmetricDifference(now?.tasks ?? NO_TASKS)];
  }

  #read(serviceId: string, view: View): Affected | undefined {
    const service = view.services.get(serviceId);
    if (this.#silentIds.size === 0) return undefined;
    if (service === undefined || !isReachable(service)) return { tasks: NO_TASKS };
    const rows = view.tasks.byService(serviceId);
    const silent = rows.filter(
      (row) => trafficClass(row) !== 'none' && this.#silentIds.has(row.nodeId),
    );
    if (silent.length === 0) return undefined;
    const serving = rows.findLast((row) => isServingBackend(row, view));
    if (serving !== undefined) return { servingId: serving.id, tasks: NO_TASKS };
    const slots = Map.groupBy(rows, ({ slot }) => slot);
    const kept = silent.filter((row) => {
      const kind = trafficClass(row);
      const isBeingReplaced = kind === 'stopping' && !hasSuccessor(row, slots.get(row.slot));
      return (kind === 'serving' || isBeingReplaced) && !this.#isFenced(row, view);
    });
    return { tasks: new Map(kept.map(({ id, nodeId }) => [id, nodeId])) };
  }
}
