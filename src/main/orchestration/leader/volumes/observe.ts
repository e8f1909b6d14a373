/** Updates a volume's record from the states of one slot's tasks (VOL2, VOL5, VOL8). */
import { sharesData } from '../../../../shared/model/data/data-sharing.ts';
import { claimantOfSlot } from '../../../../shared/model/data/data.ts';
import { millisOf, timestampOf } from '../../../../shared/model/time.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { hasEnded, isWanted } from '../../../../shared/model/states.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeOperationCause,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import {
  type Binding,
  bindingsOf,
  claimantOf,
  isUnclaimed,
} from '../../../workloads/volumes/bindings.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { placedTasks } from '../../../workloads/volumes/mounts.ts';
import { causeToMove } from '../../../workloads/volumes/moves/wishes.ts';
import { hasRemovedData } from '../../../workloads/volumes/removed-data.ts';
import { placeOf, rehomed } from '../../../workloads/volumes/stored.ts';
import { lastReportMs, newestFirst } from '../services/core/tasks.ts';
import { inUseOn, newRecord, withUser } from './claim.ts';
import { hasPrepared, hasStarted } from './evidence.ts';
import { missingVolumeOf } from '../../../../shared/model/tasks/task-cause.ts';

const { NEW, BOUND, MISSING } = VolumeRecordState;

/** A record to write; a new one has no id. */
export type Edit = { readonly id: string | undefined; readonly record: VolumeRecord };

type Observed = {
  readonly row: TaskRow;
  readonly node: Node;
  readonly binding: Binding;
  readonly nowMs: number;
};

/**
 * The next change that the tasks of a slot call for, if any.
 * @param isOnlySlot false while a service that was scaled down to one replica still has others
 */
export function nextEdit(
  view: View,
  rows: readonly TaskRow[],
  { isOnlySlot, nowMs }: { readonly isOnlySlot: boolean; readonly nowMs: number },
): Edit | undefined {
  const newest = newestFirst(rows);
  const started = newest.find(hasStarted);
  const prepared = newest.find(hasPrepared);
  const rejected = newest.find(({ err }) => missingVolumeOf(err) !== undefined);
  for (const row of new Set([started, prepared, rejected])) {
    const node = view.nodes.get(row?.nodeId ?? '');
    if (row === undefined || node === undefined) continue;
    for (const binding of bindingsOf(view, claimantOf(row))) {
      const observed = { row, node, binding, nowMs };
      const mayAdopt = row === started && (isOnlySlot || !binding.isBySize);
      const edit = binding.isUser ? follow(view, observed) : mayAdopt && adopt(view, observed);
      if (edit) return edit;
    }
  }
  return undefined;
}

/** Lists a sharing service, or the first one, in the record of a volume that it has yet to use, so that they move together (DATA5, VOL12). */
export function enlist(view: View, service: Service): Edit | undefined {
  const claimant = claimantOfSlot(service, Number(service.spec.mode?.case === 'replicated'));
  for (const binding of bindingsOf(view, claimant)) {
    const { record, isUser, name } = binding;
    if (isUser || record === undefined || !isSticky(record.value.mode)) continue;
    if (!sharesData(service.spec) && !isUnclaimed(record.value)) continue;
    if (placedTasks(view, [service.spec.annotations.name], name).length > 0) continue;
    return { id: record.id, record: withUser(record.value, claimant, binding) };
  }
  return undefined;
}

/** A tentative volume never moves, so one that a reader has created is confirmed when a writer needs it elsewhere (VOL18). */
export function confirmForWriter(view: View, service: Service): Edit | undefined {
  for (const { record, mount, name } of bindingsOf(view, claimantOfSlot(service, 1))) {
    if (mount.readonly || record?.value.state !== NEW) continue;
    const value = { ...record.value, state: BOUND };
    const users = value.users.map((user) => user.service);
    const exists = placedTasks(view, users, name).some(
      (row) => hasStarted(row) && isSameMachine(view, value.home?.nodeId ?? '', row.nodeId),
    );
    if (exists && causeToMove(view, { ...record, value }) === VolumeOperationCause.CONSTRAINTS)
      return { id: record.id, record: value };
  }
  return undefined;
}

/** The task was placed by a leader that kept no records, or before its volume was tracked. */
function adopt(view: View, { row, node, binding, nowMs }: Observed): Edit | undefined {
  const { record, mount } = binding;
  if (mount.readonly || row.desiredState === TaskState.REMOVE) return undefined;
  if (hasRemovedData(view, node.id, binding.name)) return undefined;
  if (record !== undefined && isSameMachine(view, record.value.home?.nodeId ?? '', node.id)) {
    return { id: record.id, record: withUser(record.value, claimantOf(row), binding) };
  }
  return { id: undefined, record: newRecord(row, binding, inUseOn(node, row, binding), nowMs) };
}

function follow(view: View, observed: Observed): Edit | undefined {
  const { id, value } = observed.binding.record ?? {};
  if (value?.home === undefined) return undefined;
  const isHome = isSameMachine(view, value.home.nodeId, observed.node.id);
  const record = isHome ? atHome(value, observed) : elsewhere(value, observed);
  return record && { id, record };
}

/** Only what a task did after the record last changed counts: older tasks say nothing about a reset. */
function atHome(record: VolumeRecord, { row, binding, nowMs }: Observed): VolumeRecord | undefined {
  const sinceMs = millisOf(record.since);
  const since = timestampOf(nowMs);
  if (missingVolumeOf(row.err) === record.name) {
    const isNews = record.state === BOUND && lastReportMs(row) > sinceMs;
    return isNews ? { ...record, state: MISSING, since } : undefined;
  }
  if (!hasPrepared(row)) return undefined;
  if (record.state === MISSING && row.createdAtMs > sinceMs) {
    return { ...record, state: BOUND, since };
  }
  if (binding.mount.readonly) return undefined;
  if (record.state === NEW && lastReportMs(row) >= sinceMs) return { ...record, state: BOUND };
  // A label has changed. After a split only the user can say which data is the right one.
  const { written = record.mode } = binding;
  const isCurrent = isWanted(row) && !hasEnded(row) && row.createdAtMs > sinceMs;
  return written !== record.mode && isCurrent && !record.leftBehind
    ? { ...record, mode: written, since }
    : undefined;
}

/** A task writes on another machine: it keeps running, and the record lists both places. */
function elsewhere(record: VolumeRecord, observed: Observed): VolumeRecord | undefined {
  const { row, node, binding, nowMs } = observed;
  // Such a task has an anonymous volume of its own, which its node reports.
  if (binding.isAnonymous) return undefined;
  if (binding.mount.readonly || binding.followsHolder || !hasStarted(row)) return undefined;
  const sinceMs = millisOf(record.since);
  const runs = isWanted(row) && !hasEnded(row);
  const isNews =
    row.createdAtMs > sinceMs || (runs && (isSticky(record.mode) || lastReportMs(row) > sinceMs));
  if (!isNews) return undefined;
  const moved = rehomed(record, placeOf(node), nowMs);
  return { ...moved, mode: VolumeMode.LOOSE, state: BOUND, leftBehind: record.state !== NEW };
}
