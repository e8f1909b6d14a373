/** Keeps the records of volumes in step with the tasks that use them. Placement creates most records. */
import { groupNameOf } from '../../../../shared/model/data/data-groups.ts';
import { keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { type Claimant, claimantOfSlot } from '../../../../shared/model/data/data.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { type VolumeName, volumeNameOf } from '../../../../shared/model/data/volume-names.ts';
import { localVolumesOf } from '../../../../shared/model/data/volumes.ts';
import { hasEnded, isWanted } from '../../../../shared/model/states.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import {
  type VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf, writtenNamesOf } from '../../../workloads/volumes/bindings.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { volumePolicies, volumeRecords } from '../../../workloads/volumes/stored.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Enqueue,
} from '../../../cluster/store/controller.ts';
import { lastReportMs } from '../services/core/tasks.ts';
import { eachTask, type Part } from '../rows.ts';
import { hasPrepared } from './evidence.ts';
import { confirmForWriter, type Edit, enlist, nextEdit } from './observe.ts';
import { anonymousRecords } from '../../../workloads/volumes/node-data/anonymous-records.ts';
import { volumeMountsOf } from '../../../workloads/volumes/node-data/kept-volumes.ts';
import { possibleUsersOf } from './concerned.ts';

/** Precedes the id of a tentative record in a key. Any other key is the id of a service. */
const TENTATIVE = 'tentative ';

/** Slots read before yielding. */
const AT_ONCE = 50;

export class Volumes implements Controller {
  readonly name = 'volumes';
  readonly #leading: Leading;
  /** Services that mount a local volume, with the slots whose tasks have changed; undefined for all. */
  readonly #services = new Map<string, Set<number> | undefined>();
  /** Those of them that belong to a group, and so may have to be listed in a new record. */
  readonly #grouped = new Set<string>();
  /** Ids of the records in state NEW, by volume name. */
  readonly #tentative = new Map<string, Set<string>>();

  constructor(leading: Leading) {
    this.#leading = leading;
  }

  get ignoresTasks(): boolean {
    return this.#services.size === 0;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    for (const change of changes) {
      if (change.kind === 'task') {
        if (this.#services.size > 0) this.#onTask(change.object, enqueue);
      } else if (change.kind === 'service') this.#onService(change, enqueue);
      else if (change.kind === 'resource') this.#onResource(change, enqueue);
    }
  }

  #onTask(row: TaskRow, enqueue: Enqueue): void {
    const { serviceId, slot, state, desiredState } = row;
    if (!this.#services.has(serviceId)) return;
    if (state < TaskState.READY && desiredState <= TaskState.COMPLETE) return;
    // A slot that goes away may leave a single one, whose volume is tracked from then on.
    if (desiredState === TaskState.REMOVE) this.#services.set(serviceId, undefined);
    this.#services.get(serviceId)?.add(slot);
    enqueue(serviceId);
    if (this.#tentative.size === 0) return;
    const claimant = claimantOf(row);
    for (const { source } of this.#leading.store.view((view) => volumeMountsOf(view, claimant))) {
      for (const id of this.#tentative.get(volumeNameOf(source, claimant).name) ?? [])
        enqueue(TENTATIVE + id);
    }
  }

  #onService(
    { action, object }: Extract<Change, { readonly kind: 'service' }>,
    enqueue: Enqueue,
  ): void {
    const { id, spec } = object;
    this.#grouped.delete(id);
    if (action === 'remove') {
      if (!this.#services.delete(id)) return;
      for (const ids of this.#tentative.values()) for (const each of ids) enqueue(TENTATIVE + each);
      return;
    }
    const isNumbered = spec.mode?.case === 'replicated' || spec.mode?.case === 'replicatedJob';
    if (!isNumbered || localVolumesOf(spec.task).length + keptVersionsOf(spec.task).length === 0)
      return;
    if (groupNameOf(spec) !== undefined) this.#grouped.add(id);
    this.#services.set(id, undefined);
    enqueue(id);
  }

  #onResource(change: Change, enqueue: Enqueue): void {
    const serviceId = anonymousRecords.of(change)?.value.serviceId;
    if (serviceId !== undefined && change.action === 'create' && !this.#services.has(serviceId)) {
      this.#services.set(serviceId, undefined);
      enqueue(serviceId);
    }
    const record = volumeRecords.of(change);
    if (record !== undefined) {
      const { id, value } = record;
      // A new leader may replay a record after its later changes, so read the store.
      const stored = this.#leading.store.view((view) => volumeRecords.get(view, id));
      const ids = this.#tentative.get(value.name) ?? new Set<string>();
      if (stored?.value.state === VolumeRecordState.NEW) {
        this.#tentative.set(value.name, ids.add(id));
        enqueue(TENTATIVE + id);
      } else if (ids.delete(id) && ids.size === 0) this.#tentative.delete(value.name);
      if (change.action === 'create') this.#enqueueGroupedUsers(value, enqueue);
    }
    if (volumePolicies.of(change) === undefined) return;
    for (const id of this.#services.keys()) {
      this.#services.set(id, undefined);
      enqueue(id);
    }
  }

  #enqueueGroupedUsers(record: VolumeRecord, enqueue: Enqueue): void {
    if (this.#grouped.size === 0) return;
    for (const { id } of this.#leading.store.view((view) => possibleUsersOf(view, record)))
      if (this.#grouped.has(id)) enqueue(id);
  }

  *reconcile(key: string): Reconciliation {
    if (key.startsWith(TENTATIVE)) yield* this.#releaseUnused(key.slice(TENTATIVE.length));
    else yield* this.#observe(key);
    return undefined;
  }

  *#observe(serviceId: string): Part {
    const { store, env } = this.#leading;
    const service = store.head((view) => view.services.get(serviceId));
    if (service === undefined || !this.#services.has(serviceId)) return;
    const changed = this.#services.get(serviceId);
    this.#services.set(serviceId, new Set());
    let isDone = false;
    try {
      const slots = new Set<number>();
      yield* eachTask(this.#leading, service, (row) => {
        if (row.desiredState < TaskState.REMOVE) slots.add(row.slot);
        return changed !== undefined && slots.size > 1;
      });
      let read = 0;
      for (const slot of changed ?? slots) {
        const isOnlySlot = slots.size === 1;
        yield* this.#apply((view) =>
          nextEdit(view, view.tasks.bySlot(serviceId, slot), { isOnlySlot, nowMs: env.nowMs() }),
        );
        if ((read += 1) % AT_ONCE === 0) yield undefined;
      }
      yield* this.#apply((view) => enlist(view, service) ?? confirmForWriter(view, service));
      isDone = true;
    } finally {
      // A failed reconcile is retried, and must not miss the slots that it had taken.
      if (!isDone && this.#services.has(serviceId)) this.#services.set(serviceId, undefined);
    }
  }

  *#apply(next: (view: View) => Edit | undefined): Part {
    const { store, env } = this.#leading;
    for (;;) {
      const edit = store.head(next);
      if (edit === undefined) return;
      this.#warnOfSplit(edit);
      yield (tx) => {
        if (edit.id === undefined) volumeRecords.create(tx, env.newId(), edit.record);
        else volumeRecords.update(tx, edit.id, edit.record);
      };
    }
  }

  #warnOfSplit({ id = '', record }: Edit): void {
    const { store, log } = this.#leading;
    const from = store.head((view) => volumeRecords.get(view, id))?.value.home;
    if (!record.leftBehind || from?.nodeId === record.home?.nodeId) return;
    const fields = { volume: record.name, node: record.home?.hostname, dataOn: from?.hostname };
    log.warn(fields, 'a task started without the data of its volume, which is on another node');
  }

  /** Releases the tentative home of a volume that nothing has written to. */
  *#releaseUnused(id: string): Part {
    const { store } = this.#leading;
    const record = store.head((view) => volumeRecords.get(view, id))?.value;
    if (record?.state !== VolumeRecordState.NEW || record.home === undefined) return;
    if (record.operation !== undefined || record.unconfirmed !== undefined) return;
    if (store.head((view) => isInUse(view, record))) return;
    yield (tx) => {
      // After a reset the record must stay, or the old tasks would bind the volume again.
      if (record.epoch > 1) volumeRecords.update(tx, id, { ...record, home: undefined });
      else volumeRecords.remove(tx, id);
    };
  }
}

/** Whether a task on the home is about to use the volume, or has created it. */
function isInUse(view: View, { name, home, since, users }: VolumeRecord): boolean {
  const mountsOf = (claimant: Claimant): VolumeName[] =>
    volumeMountsOf(view, claimant)
      .map(({ source }) => volumeNameOf(source, claimant))
      .filter((each) => each.name === name);
  const hasCreated = (row: TaskRow): boolean =>
    hasPrepared(row) &&
    lastReportMs(row) >= millisOf(since) &&
    writtenNamesOf(view, row).includes(name);
  const uses = (row: TaskRow): boolean =>
    row.desiredState < TaskState.REMOVE &&
    isSameMachine(view, home?.nodeId ?? '', row.nodeId) &&
    mountsOf(claimantOf(row)).length > 0 &&
    ((isWanted(row) && !hasEnded(row)) || hasCreated(row));
  return users.some((user) => {
    const service = view.services.byName(user.service);
    if (service === undefined) return false;
    if (view.tasks.bySlot(service.id, user.slot).some(uses)) return true;
    const isShared = mountsOf(claimantOfSlot(service, user.slot)).some((m) => m.scope !== 'slot');
    return isShared && view.tasks.byService(service.id).some(uses);
  });
}
