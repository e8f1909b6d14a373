/** Decides which of the anonymous volumes with data a slot uses (ANON6, ANON10, ANON11). */
import type { Env } from '../../../../shared/kit/env.ts';
import { anonymousTargetsOf } from '../../../../shared/model/data/node-data.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { AnonymousRecord, WrittenVolume } from '../../../../shared/wire/gen/mounts.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { isSameMachine } from '../machines.ts';
import { placeOf, volumeRecords } from '../stored.ts';
import { anonymousRecords, anonymousRecordsOf } from './anonymous-records.ts';
import { volumeRecordOf } from './kept-volumes.ts';
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { updateMountsRecord, mountsRecordOf } from './stored.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';
import { isLiveReplica } from '../../../../shared/model/states.ts';

/** Limits what a faulty node can make the leader store. */
const RECORDS_PER_SLOT_MAX = 256;

/** On a task that `volume adopt` or a restore has stopped. The user has chosen other data than what it writes. */
const INTERIM_LABEL = LABELS.interim.key;

export const ATTACHED = { isDetached: false, leftAt: undefined } as const;

export function leaveBehind(
  tx: Transaction,
  { id, value }: Stored<AnonymousRecord>,
  nowMs: number,
): void {
  anonymousRecords.update(tx, id, { ...value, isDetached: true, leftAt: timestampOf(nowMs) });
}

/** Whether the task has yet to be stopped for other data. */
export const isLiveInterim = (row: TaskRow): boolean =>
  isLiveReplica(row) && INTERIM_LABEL in row.toTask().annotations.labels;

/** Whether it is too late to give the task's volumes to its replacement. One on the same node takes them at its start. */
const isSuperseded = (view: View, row: TaskRow): boolean =>
  view.tasks
    .bySlot(row.serviceId, row.slot)
    .some(
      (other) =>
        other.id !== row.id &&
        other.desiredState === TaskState.RUNNING &&
        isLiveReplica(other) &&
        (other.createdAtMs > row.createdAtMs || !isLiveReplica(row)) &&
        other.state >= (other.nodeId === row.nodeId ? TaskState.STARTING : TaskState.ASSIGNED),
    );

/** Records a volume that the task has written to. A report may be repeated, and may come long after the task's end. */
export function recordWritten(
  tx: Transaction,
  row: TaskRow,
  { target, volume }: WrittenVolume,
  { newId, nowMs }: Pick<Env, 'newId' | 'nowMs'>,
): void {
  const { serviceId, slot } = row;
  const records = anonymousRecordsOf(tx, row);
  const known = records.find(({ value }) => value.volume === volume);
  const rival = records.find(
    (each) => each !== known && each.value.target === target && !each.value.isDetached,
  );
  const isInterim = INTERIM_LABEL in row.toTask().annotations.labels;
  const isUsed =
    !isInterim && !isSuperseded(tx, row) && (isLiveReplica(row) || rival === undefined);
  const isDeclared = anonymousTargetsOf(row.shared().spec).includes(target);
  const record = { serviceId, slot, target, volume, isDeclared, ...ATTACHED };
  if (known === undefined) {
    if (records.length >= RECORDS_PER_SLOT_MAX || volumeRecords.find(tx, volume).length > 0) return;
    volumeRecords.create(tx, newId(), firstRecord(tx, row, volume, nowMs()));
    const id = newId();
    anonymousRecords.create(tx, id, { ...record, isDetached: isInterim });
    if (!isUsed && !isInterim) leaveBehind(tx, { id, value: record }, nowMs());
  } else {
    if (!isUsed || !isLiveReplica(row) || deepEqual(known.value, record)) return;
    anonymousRecords.update(tx, known.id, record);
  }
  if (isUsed && rival !== undefined) leaveBehind(tx, rival, nowMs());
}

function firstRecord(view: View, row: TaskRow, name: string, nowMs: number): VolumeRecord {
  const annotations = row.shared().serviceAnnotations;
  const node = view.nodes.get(row.nodeId);
  return VolumeRecord.create({
    name,
    source: name,
    mode: VolumeMode.FOLLOW,
    state: VolumeRecordState.BOUND,
    home: node && placeOf(node),
    epoch: 1,
    since: timestampOf(nowMs),
    users: [{ service: annotations.name, slot: row.slot }],
    stack: stackOf({ spec: { annotations } }) ?? '',
  });
}

export const detachedRecordOf = (view: View, volume: string): Stored<AnonymousRecord> | undefined =>
  anonymousRecords.all(view).find(({ value }) => value.volume === volume && value.isDetached);

/**
 * Gives a detached volume back to its slot, together with the slot's others on that node.
 * @returns the tasks that must be replaced; none for any other volume
 */
export function attachAgain(tx: Transaction, volume: string, nodeId: string): readonly TaskRow[] {
  const chosen = detachedRecordOf(tx, volume);
  if (chosen === undefined) return [];
  const records = anonymousRecordsOf(tx, chosen.value);
  const near = records
    .filter(({ value }) => isSameMachine(tx, nodeId, volumeRecordOf(tx, value)?.home?.nodeId ?? ''))
    .toSorted((a, b) => Number(b.value.isDetached) - Number(a.value.isDetached));
  // The last entry for a path wins.
  const used = new Map([...near, chosen].map(({ id, value }) => [value.target, id]));
  for (const { id, value } of records) {
    const isDetached = used.get(value.target) !== id;
    if (isDetached !== value.isDetached)
      anonymousRecords.update(tx, id, { ...value, isDetached, leftAt: undefined });
  }
  return markInterim(tx, chosen.value);
}

/** Keeps what the slot's live tasks write from replacing its volumes. Returns those tasks. */
export function markInterim(
  tx: Transaction,
  { serviceId, slot }: AnonymousRecord,
): readonly TaskRow[] {
  for (const row of tx.tasks.bySlot(serviceId, slot).filter(isLiveReplica)) {
    // A restore does not stop such a task, which gets the right volumes with its node.
    if (row.nodeId === '') continue;
    const task = row.toTask();
    const labels = { ...task.annotations.labels, [INTERIM_LABEL]: 'true' };
    tx.tasks.update({ ...task, annotations: { ...task.annotations, labels } });
  }
  return tx.tasks.bySlot(serviceId, slot).filter(isLiveReplica);
}

/** Gives a new service the volumes of a removed service with the same name and stack (ANON11). */
export function inheritVolumes(tx: Transaction, service: Service, newId: () => string): void {
  const former = anonymousRecords.all(tx).filter(({ value }) => {
    const record = volumeRecordOf(tx, value);
    return (
      tx.services.get(value.serviceId) === undefined &&
      record?.users[0]?.service === service.spec.annotations.name &&
      record.stack === (stackOf(service) ?? '')
    );
  });
  if (former.length === 0) return;
  for (const { id, value } of former) {
    anonymousRecords.remove(tx, id);
    anonymousRecords.create(tx, newId(), { ...value, serviceId: service.id });
  }
  noteWritten(tx, service.id, former, newId);
}

/** Stores that the service has data at the paths of these volumes, although none of its tasks has reported that. */
export function noteWritten(
  tx: Transaction,
  serviceId: string,
  records: readonly Stored<AnonymousRecord>[],
  newId: () => string,
): void {
  const known = mountsRecordOf(tx, serviceId);
  const ofImage = records.filter(({ value }) => !value.isDeclared);
  const change = {
    writtenTargets: targetsOf(records, known?.writtenTargets),
    writtenImageVolumes: targetsOf(ofImage, known?.writtenImageVolumes),
  };
  updateMountsRecord(tx, serviceId, change, newId);
}

const targetsOf = (
  records: readonly Stored<AnonymousRecord>[],
  known: readonly string[] = [],
): string[] => [...new Set([...known, ...records.map(({ value }) => value.target)])].toSorted();
