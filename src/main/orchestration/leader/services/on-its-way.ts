/**
 * Decides whether a dependency that is not running is *on its way*: it will start without an
 * operator's help. A replacement task waits only for such dependencies (SVC133).
 */
import { isFailoverReady } from '../../../../shared/model/data/volume-failover.ts';
import { hasEnded, isDead, isDown, isLive, isWanted } from '../../../../shared/model/states.ts';
import { taskCause } from '../../../../shared/model/tasks/task-cause.ts';
import { taskCondition } from '../../../../shared/model/tasks/task-condition.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import type { Leading } from '../../../cluster/store/controller.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { bindingsOf, claimantOf } from '../../../workloads/volumes/bindings.ts';
import { isVolumeLost } from '../../../workloads/volumes/moves/wishes.ts';
import { eachTask, type Part, rowsOf } from '../rows.ts';
import { restartOf, wasSteady } from './core/restart.ts';
import { type Rules, rulesOf } from './core/rules.ts';
import { slotOf } from './core/survey.ts';
import { endedByItself, newestFirst } from './core/tasks.ts';

const recordsOf = (view: View, row: TaskRow): readonly VolumeRecord[] =>
  bindingsOf(view, claimantOf(row)).flatMap(({ record }) => record?.value ?? []);

const isDueToFailOver = (view: View, record: VolumeRecord): boolean =>
  isVolumeLost(view, record) && isFailoverReady(record);

/** Whether a task is kept on a node that is down until its data fails over. */
export const isKeptUntilFailover = (view: View, row: TaskRow): boolean =>
  isDown(view.nodes.get(row.nodeId)) &&
  isLive(row) &&
  recordsOf(view, row).some((record) => isDueToFailOver(view, record));

/** Whether a task's data is being moved, restored or failed over, or is due to fail over. */
const awaitsItsData = (view: View, row: TaskRow): boolean =>
  taskCause(row) === 'volume-operation' ||
  recordsOf(view, row).some((record) =>
    record.operation === undefined ? isDueToFailOver(view, record) : record.operation.error === '',
  );

/**
 * Whether the slot's last ended task had this task's version, and ended on its own during or soon
 * after its start.
 */
function keepsFailing(view: View, row: TaskRow, rules: Rules): boolean {
  const last = newestFirst(rowsOf(view, row.serviceId, slotOf(row, rules))).find(hasEnded);
  return last?.specVersion === row.specVersion && endedByItself(last) && !wasSteady(last);
}

function isTaskOnItsWay(view: View, row: TaskRow, rules: Rules): boolean {
  if (!isWanted(row) || keepsFailing(view, row, rules)) return false;
  if (isKeptUntilFailover(view, row)) return true;
  if (hasEnded(row)) return restartOf([row], rules).again;
  // A running task that does not satisfy the dependency is paused or has missed its start timeout,
  // so waiting would not help.
  if (taskCondition(row, undefined) !== 'starting') return false;
  if (row.state < TaskState.ASSIGNED) return row.err === '' || awaitsItsData(view, row);
  const cause = taskCause(row);
  const isStuck = cause === 'dependency-failed' || cause === 'dependency-blocked';
  return !isStuck && !isDead(view.nodes.get(row.nodeId));
}

export function* isOnItsWay(leading: Leading, service: Service): Part<boolean> {
  const rules = rulesOf(service);
  const { mode } = service.spec;
  const replicas = mode?.case === 'replicated' ? mode.value.replicas : undefined;
  if (rules.isStopped || replicas === 0n) return false;
  // A service that was just created or started has no task yet.
  let isComing = replicas !== undefined;
  yield* eachTask(leading, service, (row, view) => {
    if (row.desiredState >= TaskState.REMOVE) return false;
    isComing = isTaskOnItsWay(view, row, rules);
    return isComing;
  });
  return isComing;
}
