/** Finds the tasks that a failover has left on a volume's former home. A failed disk can keep them from stopping. */
import { declaredTaskData } from '../../../shared/model/data/data.ts';
import { isSticky } from '../../../shared/model/data/volumes.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { Change } from '../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { bindingsOf, claimantOf } from '../../workloads/volumes/bindings.ts';
import { keptMountsOf } from '../../workloads/volumes/node-data/kept-volumes.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';

export const hasFailedOver = (row: TaskRow, view: View): boolean =>
  bindingsOf(view, claimantOf(row)).some(
    ({ record }) =>
      isSticky(record?.value.mode) &&
      record?.value.formerHomes.some(({ nodeId }) => nodeId === row.nodeId),
  );

/**
 * For a task on a node that is down: whether its writes would be lost, or would conflict with those of its replacement
 * (AWAY2). A global task gets no replacement.
 */
export function isFenced(row: TaskRow, view: View): boolean {
  if (hasFailedOver(row, view)) return true;
  if (row.desiredState <= TaskState.RUNNING || row.slot === 0) return false;
  const claimant = claimantOf(row);
  return (
    declaredTaskData(claimant).some(({ writes }) => writes) ||
    keptMountsOf(view, claimant).length > 0
  );
}

/** Adds the tasks for which `hasFailedOver` may have changed with a volume's record. */
export function withFailedOverTasks(changes: readonly Change[], view: View): readonly Change[] {
  if (!changes.some(({ kind }) => kind === 'resource')) return changes;
  const rows = changes
    .flatMap((change) => volumeRecords.of(change)?.value.formerHomes[0] ?? [])
    .flatMap(({ nodeId }) => view.tasks.byNode(nodeId))
    .filter(
      ({ state, desiredState }) => state <= TaskState.RUNNING && desiredState > TaskState.RUNNING,
    );
  if (rows.length === 0) return changes;
  return [
    ...changes,
    ...rows.map((row): Change => ({ kind: 'task', action: 'update', object: row, old: row })),
  ];
}
