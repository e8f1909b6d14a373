/**
 * Tasks that are being replaced (PL83). Of a slot's live tasks only one counts in the spread, so that an update in
 * either order places its tasks as if it had stopped the old ones first.
 */
import { isLive } from '../../../../shared/model/states.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState, UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';
import type { Change, Store } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import type { Draft, TaskModel } from '../mirror/drafts.ts';
import { newestFirst } from '../services/core/tasks.ts';

const { COMPLETED, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;

type Slot = Pick<TaskRow, 'serviceId' | 'slot'>;

const hasUnfinishedUpdate = (service: Service | undefined): boolean => {
  const state = service?.updateStatus?.state ?? COMPLETED;
  return state !== COMPLETED && state !== ROLLBACK_COMPLETED;
};

const keyOf = ({ serviceId, slot }: Slot): string => `${serviceId}.${slot}`;

export class LeavingTasks {
  readonly #store: Pick<Store, 'view'>;
  /** The IDs of the leaving tasks. */
  readonly #tasks = new Set<string>();
  /** The IDs of the services with an unfinished update. */
  readonly #updating = new Set<string>();
  /** The IDs of the drafts that may replace a task, by service and slot. */
  readonly #drafts = new Map<string, string>();
  readonly #changed: (row: TaskRow) => void;

  /** @param changed called for each live task that begins or ceases to be leaving */
  constructor(store: Pick<Store, 'view'>, changed: (row: TaskRow) => void) {
    this.#changed = changed;
    this.#store = store;
  }

  has(row: TaskRow): boolean {
    return this.#tasks.size > 0 && this.#tasks.has(row.id);
  }

  /** Counts tasks that are about to be created (drafts) as if they were stored. */
  addDrafts(model: TaskModel, drafts: readonly Draft[]): void {
    if (!this.#mayReplace(model.toTask())) return;
    const { serviceId } = model;
    for (const { id, slot } of drafts) {
      this.#drafts.set(keyOf({ serviceId, slot }), id);
      this.#checkSlot({ serviceId, slot });
    }
  }

  /** Called when a draft is released. */
  endDraft(serviceId: string, { id, slot }: Pick<Draft, 'id' | 'slot'>): void {
    if (this.#forgetDraft({ serviceId, slot }, id)) this.#checkSlot({ serviceId, slot });
  }

  note(change: Change): void {
    if (change.kind === 'service') this.#noteService(change.object.id);
    if (change.kind !== 'task') return;
    const row = change.object;
    if (change.action === 'create') {
      const wasDraft = this.#forgetDraft(row, row.id);
      if (wasDraft || (this.#mayReplace(row) && isLive(row))) this.#checkSlot(row);
      return;
    }
    if (this.#tasks.size === 0) return;
    const hasGone = change.action === 'remove' || (isLive(change.old) && !isLive(row));
    // The task that this one was to replace counts again.
    if (hasGone && !this.#tasks.delete(row.id)) this.#checkSlot(row);
  }

  /** A new leader may replay a service after its later changes, so this reads the store. */
  #noteService(id: string): void {
    if (this.#store.view((view) => hasUnfinishedUpdate(view.services.get(id))))
      this.#updating.add(id);
    else this.#updating.delete(id);
  }

  /**
   * A quick test that spares most new tasks the look-up of their slot. Outside an update, only a
   * task with the desired state READY can be a replacement.
   */
  #mayReplace(task: Pick<TaskRow, 'serviceId' | 'desiredState'>): boolean {
    if (task.desiredState === TaskState.READY) return true;
    return this.#updating.size > 0 && this.#updating.has(task.serviceId);
  }

  #forgetDraft(slot: Slot, id: string): boolean {
    if (this.#drafts.size === 0) return false;
    const key = keyOf(slot);
    return this.#drafts.get(key) === id && this.#drafts.delete(key);
  }

  #checkSlot({ serviceId, slot }: Slot): void {
    // All tasks of a global service have slot 0.
    if (slot === 0) return;
    this.#store.view((view) => {
      const live = view.tasks.bySlot(serviceId, slot).filter(isLive);
      const hasDraft = this.#drafts.has(keyOf({ serviceId, slot }));
      const staying = hasDraft ? undefined : stayingOf(view, serviceId, live);
      for (const row of live) {
        const isLeaving = row !== staying;
        if (isLeaving === this.has(row)) continue;
        if (isLeaving) this.#tasks.add(row.id);
        else this.#tasks.delete(row.id);
        this.#changed(row);
      }
    });
  }
}

/**
 * The task that will remain in a slot: the newest one with the service's current version, or else
 * the newest of all. Age alone is not enough, because an old version's task may have been restarted
 * after its replacement was created.
 */
function stayingOf(view: View, serviceId: string, live: readonly TaskRow[]): TaskRow | undefined {
  const version = view.services.get(serviceId)?.specVersion?.index;
  const rows = newestFirst(live);
  return rows.find(({ specVersion }) => specVersion === version) ?? rows[0];
}
