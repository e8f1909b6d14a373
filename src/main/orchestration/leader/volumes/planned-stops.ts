/**
 * Which tasks a drain, a move or a restore stops, and which must end before another (SVC130). It reads only the
 * store, so a new leader keeps the order.
 */
import { claimantOfSlot } from '../../../../shared/model/data/data.ts';
import { isHalted } from '../../../../shared/model/data/volume-moves.ts';
import { isGivenUp } from '../../../../shared/model/nodes/node-status.ts';
import { stopLimitMs, stoppedBefore } from '../../../../shared/stack/stop-order.ts';
import { isUp } from '../../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import {
  VolumeOperationKind,
  type VolumeRecord,
} from '../../../../shared/wire/gen/volume_records.ts';
import { needsOf } from '../../../../shared/model/depends-on.ts';
import { isDrained, isWanted } from '../../../../shared/model/states.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { bindingsOf, claimantOf } from '../../../workloads/volumes/bindings.ts';
import { hostGroupOf } from '../../../workloads/volumes/host-groups.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import {
  haltedBefore,
  haltingVolumeOf,
  mayRunWithEngineUp,
  stopsWithStack,
} from '../../../workloads/volumes/moves/stack-halt.ts';
import { outlastsDrain } from '../../../workloads/volumes/moves/wishes.ts';

/** A task that has to end first, and when the wait for it ends anyway. */
export type EarlierTask = { readonly id: string; readonly untilMs: number };

const recordsOf = (view: View, row: TaskRow): readonly VolumeRecord[] =>
  bindingsOf(view, claimantOf(row)).flatMap(({ record }) => record?.value ?? []);

/** Whether a task must end because its data, or its stack's, is being replaced or finally copied. */
export const stopsForData = (view: View, service: Service, row: TaskRow): boolean =>
  (haltingVolumeOf(view, service) !== undefined && stopsWithStack(row)) ||
  recordsOf(view, row).some(isHalted);

/** Whether a task on a drained node keeps running because its data is about to move or is being copied. */
export function staysForMove(view: View, service: Service, row: TaskRow): boolean {
  const node = view.nodes.get(row.nodeId);
  if (node === undefined || isGivenUp(node) || stopsForData(view, service, row)) return false;
  // A task also stays for as long as the volumes of its group do (HOST3).
  const ofGroup = hostGroupOf(view, service)
    .flatMap((member) => bindingsOf(view, claimantOfSlot(member, 1)))
    .flatMap(({ record }) => record?.value ?? []);
  const records = [...recordsOf(view, row), ...ofGroup];
  return (
    !records.some(isHalted) &&
    records.some(
      (record) =>
        outlastsDrain(view, record) && isSameMachine(view, row.nodeId, record.home?.nodeId ?? ''),
    )
  );
}

/** Whether a drain, a move or a restore has stopped this task, or is about to. */
const isLeaving = (view: View, service: Service, row: TaskRow): boolean =>
  stopsForData(view, service, row) ||
  (isDrained(view.nodes.get(row.nodeId)) && !(isWanted(row) && staysForMove(view, service, row)));

/** The index also has the services that await a job in another way. */
const namingIn = (view: View) => (name: string) =>
  view.services
    .find('awaits', name)
    .filter(({ spec }) =>
      needsOf(spec.annotations.labels).some((need) => need.name.toLowerCase() === name),
    );

export const dependentsOf = (view: View, service: Service): readonly Service[] =>
  stoppedBefore(service, namingIn(view));

/** A leaving task that may need this service to finish its work. */
export function leavingBefore(
  view: View,
  service: Service,
  nowMs: number,
): EarlierTask | undefined {
  const earlier = [...dependentsOf(view, service), ...haltedBefore(view, service)];
  for (const other of earlier) {
    for (const row of view.tasks.byService(other.id)) {
      if (!mayRunWithEngineUp(view, row) || !isLeaving(view, other, row)) continue;
      if (isWanted(row)) return { id: row.id, untilMs: Infinity };
      const untilMs = millisOf(row.toTask().meta.updatedAt) + stopLimitMs(row.shared());
      if (untilMs > nowMs) return { id: row.id, untilMs };
    }
  }
  return undefined;
}

const isFailingOver = (record: VolumeRecord): boolean =>
  isHalted(record) &&
  record.operation?.kind === VolumeOperationKind.FAILOVER &&
  !record.operation.isRevert;

/** What a task that is due to stop still waits for. One that does not run, or whose data fails over, waits for nothing. */
export function taskToStopBefore(
  view: View,
  service: Service,
  row: TaskRow,
  nowMs: number,
): EarlierTask | undefined {
  if (!mayRunWithEngineUp(view, row) || !isUp(row, view.nodes.get(row.nodeId))) return undefined;
  if (!isLeaving(view, service, row) || recordsOf(view, row).some(isFailingOver)) return undefined;
  return leavingBefore(view, service, nowMs);
}
