/** What the store says about the time at which a service lost its last ready task, and about the reason. */
import { taskCount } from '../../../../shared/client/consequences/facts.ts';
import { nodeName } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { operationTitle } from '../../../../shared/model/data/volume-moves.ts';
import { isDrained } from '../../../../shared/model/states.ts';
import { isNodeOrEngineDown } from '../../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState, UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';
import {
  VolumeOperationCause,
  VolumeOperationKind,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';

const { RUNNING, REJECTED } = TaskState;
const { UPDATING, ROLLBACK_STARTED } = UpdateStatusUpdateState;

/** A task that has served. Unlike its row, this may outlive the view. */
export type Served = Pick<TaskRow, 'slot' | 'nodeId' | 'createdAtMs' | 'specVersion'> & {
  readonly untilMs: number;
};

/** @param row a task that does not serve now */
export function servedOf(view: View, row: TaskRow): Served | undefined {
  const { state, message, slot, nodeId, createdAtMs, specVersion } = row;
  if (state < RUNNING || state >= REJECTED || nodeId === '') return undefined;
  // It failed before it was healthy.
  if (state > RUNNING && message === 'starting') return undefined;
  const node = view.nodes.get(nodeId);
  const changed = () => (node !== undefined && isNodeOrEngineDown(node) ? node : row.toTask()).meta;
  const untilMs = state === RUNNING ? millisOf(changed().updatedAt) : row.appliedAtMs;
  return { slot, nodeId, createdAtMs, specVersion, untilMs };
}

/** The tasks that came after it in its slot. */
export const successorsOf = (view: View, { id }: Service, last: Served): TaskRow[] =>
  view.tasks.bySlot(id, last.slot).filter(({ createdAtMs }) => createdAtMs > last.createdAtMs);

/** When the service stopped serving. Undefined if it has not served since a user started it. */
export function unreadySinceMs(view: View, service: Service, last: Served): number | undefined {
  const { previousSpec, specVersion } = service;
  const wasStopped = previousSpec !== undefined && taskCount(previousSpec) === 0;
  if (wasStopped && last.specVersion !== specVersion?.index) return undefined;
  // A task is told to stop when its successor is created, and may take long to end.
  const successors = last.slot === 0 ? [] : successorsOf(view, service, last);
  return Math.min(last.untilMs, ...successors.map(({ createdAtMs }) => createdAtMs));
}

export type Operation = {
  readonly name: 'deploy' | 'drain' | 'move';
  /** Follows "no task is ready". */
  readonly text: string;
};

/** The planned operation that has stopped the service's tasks. */
export function operationOf(view: View, service: Service, nodeId: string): Operation | undefined {
  const node = view.nodes.get(nodeId);
  if (isNodeOrEngineDown(node)) return undefined;
  if (node !== undefined && isDrained(node))
    return { name: 'drain', text: `since node ${nodeName(node)} was drained` };
  for (const { value } of volumeRecords.all(view)) {
    const { name, operation, users } = value;
    if (operation?.kind !== VolumeOperationKind.MOVE) continue;
    if (!users.some((user) => user.service === service.spec.annotations.name)) continue;
    const text = `since volume ${name} began ${operationTitle(operation)}`;
    return { name: operation.cause === VolumeOperationCause.DRAIN ? 'drain' : 'move', text };
  }
  const state = service.updateStatus?.state;
  if (state !== UPDATING && state !== ROLLBACK_STARTED) return undefined;
  return { name: 'deploy', text: 'since its update began' };
}
