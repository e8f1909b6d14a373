/** Which earlier task has the anonymous volumes that a task continues with (ANON1 to ANON3). */
import { asksForOverlap } from '../../../shared/model/data-sharing.ts';
import { isEngineNode } from '../../../shared/model/engines.ts';
import { isSameContainer, VOLUMES_FROM_LABEL } from '../../../shared/model/node-data.ts';
import type { Service, Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState, UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../store/view.ts';
import { anonymousVolumesOf } from '../../volumes/node-data/stored.ts';
import { rowsOf } from '../rows.ts';
import { configOf } from '../services/core/rules.ts';
import { couldNotPrepare, hasEnded, isWanted, newestFirst } from '../services/core/tasks.ts';
import { hasStarted } from './evidence.ts';
import { isRoutedDefault } from '../../../shared/model/routed-updates.ts';

const { ROLLBACK_STARTED, ROLLBACK_PAUSED, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;
const ROLLED_BACK: ReadonlySet<UpdateStatusUpdateState | undefined> = new Set([
  ROLLBACK_STARTED,
  ROLLBACK_PAUSED,
  ROLLBACK_COMPLETED,
]);

export const hasAnonymousVolumes = (view: View, service: Service): boolean =>
  anonymousVolumesOf(view, service, { ofAnyImage: true }).length > 0;

const hasData = (row: TaskRow): boolean => row.desiredState < TaskState.REMOVE && hasStarted(row);

/** The task of a slot whose container must outlive the history limit, because it holds the volumes. */
export const volumeHolderIn = (
  view: View,
  service: Service,
  rows: readonly TaskRow[],
): TaskRow | undefined =>
  hasAnonymousVolumes(view, service) ? newestFirst(rows).find(hasData) : undefined;

/** The earlier tasks of the slot, newest first; none unless the service has anonymous volumes. */
function earlierTasks(view: View, service: Service, row: TaskRow): readonly TaskRow[] {
  if (!hasAnonymousVolumes(view, service)) return [];
  const rows = newestFirst(rowsOf(view, service.id, row.slot === 0 ? row.nodeId : row.slot));
  return rows.slice(rows.findIndex(({ id }) => id === row.id) + 1);
}

/** The slot's last task that ran, if this one restarts it unchanged. A rollback skips the tasks that it undoes. */
function predecessorAmong(
  earlier: readonly TaskRow[],
  service: Service,
  row: TaskRow,
): TaskRow | undefined {
  const isAlike = (other: TaskRow): boolean =>
    isSameContainer(other.shared().spec, row.shared().spec);
  const isRollback = ROLLED_BACK.has(service.updateStatus?.state);
  const last = earlier.find((other) => hasData(other) && (!isRollback || isAlike(other)));
  if (last === undefined || !isAlike(last)) return undefined;
  const config = configOf(service);
  const startsFirst = asksForOverlap(config) && !isRoutedDefault(config);
  // Both would run at once.
  return startsFirst && isWanted(last) && !hasEnded(last) ? undefined : last;
}

/** The node that has the anonymous volumes for a task that waits for a node. */
export function preferredNodeOf(view: View, row: TaskRow): string | undefined {
  const service = row.nodeId === '' ? view.services.get(row.serviceId) : undefined;
  if (service === undefined) return undefined;
  const earlier = earlierTasks(view, service, row);
  const node = view.nodes.get(predecessorAmong(earlier, service, row)?.nodeId ?? '');
  if (node === undefined || isEngineNode(node)) return undefined;
  // One replica among several is better off without its volume than on a node that rejects it.
  const { mode } = service.spec;
  const isOneOfMany = mode?.case === 'replicated' && mode.value.replicas > 1n;
  return isOneOfMany && earlier[0] !== undefined && couldNotPrepare(earlier[0])
    ? undefined
    : node.id;
}

/** The task as its node gets it. Both `task` and the result are undefined where that is the stored task. */
export function withVolumesFrom(
  view: View,
  row: TaskRow,
  task: Task | undefined,
): Task | undefined {
  const service = row.state > TaskState.STARTING ? undefined : view.services.get(row.serviceId);
  if (service === undefined) return task;
  const from = predecessorAmong(earlierTasks(view, service, row), service, row);
  if (from?.nodeId !== row.nodeId) return task;
  const node = view.nodes.get(row.nodeId);
  if (node === undefined || isEngineNode(node)) return task;
  const whole = task ?? row.toTask();
  const labels = { ...whole.annotations.labels, [VOLUMES_FROM_LABEL]: from.id };
  return { ...whole, annotations: { ...whole.annotations, labels } };
}
