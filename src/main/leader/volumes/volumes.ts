/** Keeps the records of volumes in step with the tasks that use them. Placement creates most records. */
import { millisOf } from '../../../shared/model/time.ts';
import { localVolumesOf, volumeNameOf } from '../../../shared/model/volumes.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { type VolumeRecord, VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import type { Change } from '../../store/transaction.ts';
import type { TaskRow, View } from '../../store/view.ts';
import { claimantOf, writtenNamesOf } from '../../volumes/bindings.ts';
import { nodesOfMachine } from '../../volumes/machines.ts';
import { volumePolicies, volumeRecords } from '../../volumes/records.ts';
import type { Controller, Leading, Look, Mark } from '../controller.ts';
import { hasEnded, isWanted, lastHeardMs } from '../services/core/tasks.ts';
import { eachTask, type Part } from '../services/rows.ts';
import { hasPrepared } from './evidence.ts';
import { type Edit, nextEdit } from './observe.ts';

/** The key for all tentative records. Any other key is the id of a service. */
const TENTATIVE = 'tentative';

/** Slots or records that are read before other controllers get their turn. */
const AT_ONCE = 50;

export class Volumes implements Controller {
  readonly name = 'volumes';
  readonly #leading: Leading;
  /** Services that mount a local volume, with the slots whose tasks have changed; undefined for all. */
  readonly #services = new Map<string, Set<number> | undefined>();
  /** Ids of records in state NEW. */
  readonly #tentative = new Set<string>();

  constructor(leading: Leading) {
    this.#leading = leading;
  }

  hear(changes: readonly Change[], mark: Mark): void {
    for (const change of changes) {
      if (change.kind === 'task') {
        if (this.#services.size > 0) this.#onTask(change.object, mark);
      } else if (change.kind === 'service') this.#onService(change, mark);
      else if (change.kind === 'resource') this.#onResource(change, mark);
    }
  }

  #onTask({ serviceId, slot, state, desiredState }: TaskRow, mark: Mark): void {
    if (!this.#services.has(serviceId)) return;
    if (state < TaskState.READY && desiredState <= TaskState.COMPLETE) return;
    // A slot that goes away may leave a single one, whose volume is tracked from then on.
    if (desiredState === TaskState.REMOVE) this.#services.set(serviceId, undefined);
    this.#services.get(serviceId)?.add(slot);
    mark(serviceId);
    if (this.#tentative.size > 0) mark(TENTATIVE);
  }

  #onService({ action, object }: Extract<Change, { readonly kind: 'service' }>, mark: Mark): void {
    const { id, spec } = object;
    if (action === 'remove') {
      if (this.#services.delete(id)) mark(TENTATIVE);
      return;
    }
    const isNumbered = spec.mode?.case === 'replicated' || spec.mode?.case === 'replicatedJob';
    if (!isNumbered || localVolumesOf(spec.task).length === 0) return;
    this.#services.set(id, undefined);
    mark(id);
  }

  #onResource(change: Change, mark: Mark): void {
    const record = volumeRecords.of(change);
    if (record?.value.state === VolumeRecordState.NEW && change.action !== 'remove') {
      this.#tentative.add(record.id);
      mark(TENTATIVE);
    }
    if (volumePolicies.of(change) === undefined) return;
    for (const id of this.#services.keys()) {
      this.#services.set(id, undefined);
      mark(id);
    }
  }

  *look(key: string): Look {
    yield* key === TENTATIVE ? this.#releaseUnused() : this.#observe(key);
    return undefined;
  }

  *#observe(serviceId: string): Part {
    const { store } = this.#leading;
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
        yield* this.#observeSlot(serviceId, slot, slots.size === 1);
        if ((read += 1) % AT_ONCE === 0) yield undefined;
      }
      isDone = true;
    } finally {
      // A failed reconcile is retried, and must not miss the slots that it had taken.
      if (!isDone && this.#services.has(serviceId)) this.#services.set(serviceId, undefined);
    }
  }

  *#observeSlot(serviceId: string, slot: number, isOnlySlot: boolean): Part {
    const { store, env } = this.#leading;
    for (;;) {
      const edit = store.head((view) =>
        nextEdit(view, view.tasks.bySlot(serviceId, slot), { isOnlySlot, nowMs: env.nowMs() }),
      );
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

  /** Frees the tasks of volumes that nothing has written to from their tentative home. */
  *#releaseUnused(): Part {
    const { store } = this.#leading;
    let read = 0;
    for (const id of this.#tentative) {
      if ((read += 1) % AT_ONCE === 0) yield undefined;
      const record = store.head((view) => volumeRecords.get(view, id))?.value;
      if (record?.state !== VolumeRecordState.NEW || record.home === undefined) {
        // It is added again with its next change. One that is only proposed may yet be undone.
        const committed = store.view((view) => volumeRecords.get(view, id))?.value;
        if (committed?.state !== VolumeRecordState.NEW) this.#tentative.delete(id);
      } else if (!store.head((view) => isInUse(view, record))) {
        yield (tx) => {
          // After a reset the record must stay, or the old tasks would bind the volume again.
          if (record.epoch > 1) volumeRecords.update(tx, id, { ...record, home: undefined });
          else volumeRecords.remove(tx, id);
        };
      }
    }
  }
}

/** Whether a task on the home is about to use the volume, or has created it. */
function isInUse(view: View, { name, home, since }: VolumeRecord): boolean {
  const mounts = (row: TaskRow): boolean =>
    localVolumesOf(row.shared().spec).some(
      ({ source }) => volumeNameOf(source, claimantOf(row)).name === name,
    );
  const hasCreated = (row: TaskRow): boolean =>
    hasPrepared(row) && lastHeardMs(row) >= millisOf(since) && writtenNamesOf(row).includes(name);
  const isNumbered = ({ serviceId }: TaskRow): boolean => {
    const mode = view.services.get(serviceId)?.spec.mode?.case;
    return mode === 'replicated' || mode === 'replicatedJob';
  };
  return nodesOfMachine(view, home?.nodeId ?? '')
    .flatMap(({ id }) => view.tasks.byNode(id))
    .some(
      (row) =>
        mounts(row) &&
        isNumbered(row) &&
        row.desiredState < TaskState.REMOVE &&
        ((isWanted(row) && !hasEnded(row)) || hasCreated(row)),
    );
}
