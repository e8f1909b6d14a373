/** Gives a restored anonymous volume to the slot that had it when it was backed up (ANON25). */
import type { Env } from '../../../../shared/kit/env.ts';
import { isSameMount } from '../../../../shared/model/backups/anonymous-mounts.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { AnonymousRecord } from '../../../../shared/wire/gen/mounts.ts';
import type { AnonymousMount, VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import { serviceMounts, taskMounts } from '../mounts.ts';
import { volumeRecords } from '../stored.ts';
import { ATTACHED, detachedRecordOf, leaveBehind, markInterim, noteWritten } from './attach.ts';
import { anonymousRecords } from './anonymous-records.ts';
import { anonymousMountOf, volumeRecordOf } from './kept-volumes.ts';

/** Records whose volume a restore has created. It stays detached until it has its data, because the restore may fail. */
export function recordOwner(
  tx: Transaction,
  { id, value: record }: Stored<VolumeRecord>,
  { stack, service: name, ...mount }: AnonymousMount & { readonly stack: string },
  newId: () => string,
): void {
  volumeRecords.update(tx, id, { ...record, stack, users: [{ service: name, slot: mount.slot }] });
  for (const stale of anonymousRecords.all(tx).filter(({ value }) => value.volume === record.name))
    anonymousRecords.remove(tx, stale.id);
  const service = tx.services.byName(name);
  // Without a service, the entry is like that of a removed one (ANON11).
  const serviceId = service !== undefined && (stackOf(service) ?? '') === stack ? service.id : '';
  const entry = AnonymousRecord.create({ ...mount, serviceId, isDetached: true });
  anonymousRecords.create(tx, newId(), entry);
}

/**
 * Call it when a restore commits. The slot's tasks are then bound to a volume that is being swapped, which stops them.
 * @param record as it was before the commit
 */
export function attachRestored(tx: Transaction, record: VolumeRecord, env: Env): void {
  const entry = detachedRecordOf(tx, record.name);
  if (entry === undefined || serviceMounts(tx).has(record.name)) return;
  const mount = anonymousMountOf(tx, entry.value);
  const rivals = anonymousRecords
    .all(tx)
    .filter(({ value }) => !value.isDetached && volumeRecordOf(tx, value)?.stack === record.stack)
    .filter(({ value }) => isSameMount(anonymousMountOf(tx, value), mount));
  // `--lost` also restores volumes that their slot has left for another.
  if (rivals.length > 0 && record.home !== undefined) return;
  for (const rival of rivals) leaveBehind(tx, rival, env.nowMs());
  anonymousRecords.update(tx, entry.id, { ...entry.value, ...ATTACHED });
  const { serviceId, slot } = entry.value;
  if (tx.services.get(serviceId) === undefined) return;
  noteWritten(tx, serviceId, [entry], env.newId);
  if (tx.tasks.bySlot(serviceId, slot).some((row) => taskMounts(tx, row, record.name).length > 0))
    markInterim(tx, entry.value);
}
