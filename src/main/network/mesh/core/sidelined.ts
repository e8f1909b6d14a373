/**
 * Tracks the paused tasks that get no traffic because another task of their service serves. While no task is paused,
 * the cost is one check per change. Pure.
 */
import { routeLabels } from '../../../../shared/model/routes/http-routes.ts';
import { getsTraffic, trafficClass } from '../../../../shared/model/tasks/task-condition.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';

export type SidelinedTask = Pick<TaskRow, 'id' | 'serviceId' | 'nodeId'>;

/** A new leader does not read the tasks of other services, which can be millions. */
export const isReachable = ({ spec, endpoint }: Service): boolean =>
  spec.task.networks.length + spec.networks.length + (endpoint?.ports.length ?? 0) > 0 ||
  routeLabels(spec.annotations.labels).length > 0;

const hasBecomeReachable = (change: Change): boolean =>
  change.kind === 'service' &&
  change.action !== 'remove' &&
  isReachable(change.object) &&
  (change.action === 'create' || !isReachable(change.old));

/** Adds a change for each of these tasks, so that an index judges it again. */
export const withUpdates = (
  changes: readonly Change[],
  taskIds: readonly string[],
  view: View,
): readonly Change[] => [
  ...changes,
  ...taskIds.flatMap((id): Change | [] => {
    const row = view.tasks.get(id);
    return row === undefined ? [] : { kind: 'task', action: 'update', object: row, old: row };
  }),
];

const ALL = '*';

/** The service whose paused tasks a change can affect. Judging them reads all tasks of the service. */
function scopeOf(change: Change): string {
  if (change.kind === 'node') return ALL;
  if (change.kind !== 'task') return change.kind === 'service' ? change.object.id : '';
  const hadTraffic = change.action === 'update' && trafficClass(change.old) !== 'none';
  return hadTraffic || trafficClass(change.object) !== 'none' ? change.object.serviceId : '';
}

export class SidelinedTasks {
  readonly #paused = new Set<string>();
  #tasks: readonly SidelinedTask[] = [];

  constructor(view: View) {
    for (const { id } of [...view.services.all()].filter(isReachable)) this.#read(id, view);
    this.#judge(view);
  }

  /** The same array until its contents change. */
  get tasks(): readonly SidelinedTask[] {
    return this.#tasks;
  }

  /** Applies a commit. Returns its changes, and one more for each task that has lost or regained its traffic. */
  commit(changes: readonly Change[], view: View): readonly Change[] {
    for (const change of changes) {
      if (change.kind === 'task') {
        const { action, object: row } = change;
        if (action !== 'remove' && trafficClass(row) === 'paused') this.#paused.add(row.id);
        else if (this.#paused.size > 0) this.#paused.delete(row.id);
      } else if (hasBecomeReachable(change)) this.#read(change.object.id, view);
    }
    if (this.#paused.size + this.#tasks.length === 0) return changes;
    const touched = new Set(changes.map(scopeOf));
    const flipped = this.#judge(view, touched.has(ALL) ? undefined : touched);
    return flipped.length === 0 ? changes : withUpdates(changes, flipped, view);
  }

  #read(serviceId: string, view: View): void {
    for (const row of view.tasks.byService(serviceId))
      if (trafficClass(row) === 'paused') this.#paused.add(row.id);
  }

  /** Returns the IDs of the tasks that have joined or left the list. */
  #judge(view: View, serviceIds?: ReadonlySet<string>): readonly string[] {
    const before = new Set(this.#tasks.map(({ id }) => id));
    const verdicts = new Map<string, boolean>();
    const now = [...this.#paused].flatMap((id): SidelinedTask | [] => {
      const row = view.tasks.get(id);
      if (row === undefined) return [];
      const { serviceId, nodeId } = row;
      const isSidelined =
        serviceIds?.has(serviceId) === false
          ? before.has(id)
          : verdicts.getOrInsertComputed(serviceId, () => !getsTraffic(row, view));
      return isSidelined ? { id, serviceId, nodeId } : [];
    });
    const flipped = [...before.symmetricDifference(new Set(now.map(({ id }) => id)))];
    if (flipped.length > 0) this.#tasks = now;
    return flipped;
  }
}
