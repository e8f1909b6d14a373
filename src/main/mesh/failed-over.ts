/** Finds the tasks that a failover has left on a volume's former home. A failed disk can keep them from stopping. */
import { isSticky } from '../../shared/model/volumes.ts';
import { TaskState } from '../../shared/wire/gen/types.ts';
import type { Change } from '../store/transaction.ts';
import type { TaskRow, View } from '../store/view.ts';
import { bindingsOf, claimantOf } from '../volumes/bindings.ts';
import { volumeRecords } from '../volumes/stored.ts';

export const hasFailedOver = (row: TaskRow, view: View): boolean =>
  bindingsOf(view, claimantOf(row)).some(
    ({ record }) =>
      isSticky(record?.value.mode) &&
      record?.value.formerHomes.some(({ nodeId }) => nodeId === row.nodeId),
  );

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
