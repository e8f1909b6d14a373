/** Rejects tasks that no longer fit their node after the node or its labels changed. */
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { UNFIT_ERR, UNFIT_MESSAGE } from '../../../../shared/model/tasks/unfit.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { bindingsOf, claimantOf } from '../../../workloads/volumes/bindings.ts';
import type { Controller, Leading } from '../../../cluster/store/controller.ts';
import { violators } from './core/violators.ts';

/** Tasks rejected per write. */
const AT_ONCE = 100;

export const constraints = ({ store, env }: Leading): Controller => ({
  name: 'constraints',
  ignoresTasks: true,
  onChanges(changes, enqueue) {
    for (const change of changes) {
      if (change.kind !== 'node' || change.action === 'remove') continue;
      if (change.action === 'update' && !concernsPlacement(change.old, change.object)) continue;
      enqueue(change.object.id);
    }
  },
  *reconcile(nodeId) {
    for (;;) {
      const ids = store.head((view) => unfit(view, nodeId));
      if (ids.length === 0) return undefined;
      yield (tx) => {
        const timestamp = timestampOf(env.nowMs());
        const verdict = { state: TaskState.REJECTED, message: UNFIT_MESSAGE, err: UNFIT_ERR };
        for (const id of ids.slice(0, AT_ONCE)) {
          const status = tx.tasks.get(id)?.status();
          if (status !== undefined) {
            tx.tasks.patch(id, { status: { ...status, ...verdict, timestamp } });
          }
        }
      };
    }
  },
});

/** IDs of the node's tasks that no longer fit it. */
function unfit(view: View, nodeId: string): readonly string[] {
  const node = view.nodes.get(nodeId);
  if (node?.spec.availability !== NodeSpecAvailability.ACTIVE) return [];
  const verdicts = new Map<string, boolean>();
  const meetsService = ({ serviceId }: TaskRow): boolean => {
    const known = verdicts.get(serviceId);
    if (known !== undefined) return known;
    const service = view.services.get(serviceId);
    const placement = service?.spec.task.placement;
    const matches = constraintTest(placement?.constraints ?? [])(node);
    verdicts.set(serviceId, matches);
    return matches;
  };
  return violators(
    node,
    view.tasks.byNode(nodeId),
    (row) => meetsService(row) || staysWithData(view, row, node),
  );
}

/** The service's constraints have changed, and the task's replacement waits for the data (VOL6). */
const staysWithData = (view: View, row: TaskRow, node: Node): boolean =>
  bindingsOf(view, claimantOf(row)).some(({ record }) => isSticky(record?.value.mode)) &&
  constraintTest(row.shared().spec.placement?.constraints ?? [])(node);

/** Whether a change of a node can make tasks unfit for it. */
export const concernsPlacement = (old: Node, node: Node): boolean =>
  old.spec !== node.spec || old.description !== node.description || old.role !== node.role;
