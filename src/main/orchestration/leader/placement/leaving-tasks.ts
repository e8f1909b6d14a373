/**
 * Running tasks whose successors are being placed or prepared (PL83). They do not count as active, so that an
 * update spreads its tasks as if it had stopped the old ones first.
 */
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change, Store } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import type { Draft, TaskModel } from '../mirror/drafts.ts';

const waits = ({ desiredState, state }: TaskRow): boolean =>
  desiredState === TaskState.READY && state <= TaskState.READY;

const runs = ({ desiredState, state }: TaskRow): boolean =>
  desiredState === TaskState.RUNNING && state === TaskState.RUNNING;

/** The old task stays if its successor fails, so it must count against a replica limit. */
const hasReplicaLimit = (service: Service | undefined): boolean =>
  (service?.spec.task.placement?.maxReplicas ?? 0) > 0;

const keyOf = (serviceId: string, slot: number): string => `${serviceId}.${slot}`;

export class LeavingTasks {
  readonly #store: Pick<Store, 'view'>;
  /** The service's ID, by task ID. */
  readonly #tasks = new Map<string, string>();
  /** The drafts that will wait at READY, by service and slot. */
  readonly #drafts = new Map<string, Pick<TaskRow, 'id' | 'specVersion'>>();
  readonly #changed: (row: TaskRow) => void;

  /** @param changed called for each running task that begins or ceases to be leaving */
  constructor(store: Pick<Store, 'view'>, changed: (row: TaskRow) => void) {
    this.#changed = changed;
    this.#store = store;
  }

  has(row: TaskRow): boolean {
    return this.#tasks.size > 0 && this.#tasks.has(row.id);
  }

  /** A draft counts like the task that it will be. */
  addDrafts(model: TaskModel, drafts: readonly Draft[]): void {
    if (model.toTask().desiredState !== TaskState.READY) return;
    const { serviceId, specVersion } = model;
    for (const { id, slot } of drafts) {
      this.#drafts.set(keyOf(serviceId, slot), { id, specVersion });
      this.#store.view((view) => this.#checkSlot(view, { serviceId, slot }));
    }
  }

  /** Called when a draft is released, or committed as a task. */
  endDraft(serviceId: string, { id, slot }: Pick<Draft, 'id' | 'slot'>): void {
    const key = keyOf(serviceId, slot);
    if (this.#drafts.get(key)?.id !== id) return;
    this.#drafts.delete(key);
    this.#store.view((view) => this.#checkSlot(view, { serviceId, slot }));
  }

  note(change: Change): void {
    if (change.kind === 'service' && hasReplicaLimit(change.object)) {
      const ids = [...this.#tasks].filter(([, serviceId]) => serviceId === change.object.id);
      this.#store.view((view) => {
        for (const row of ids.flatMap(([id]) => view.tasks.get(id) ?? []))
          this.#checkSlot(view, row);
      });
    }
    if (change.kind !== 'task') return;
    const row = change.object;
    if (this.#tasks.size > 0 && (change.action === 'remove' || !runs(row)))
      this.#tasks.delete(row.id);
    if (this.#drafts.size > 0 && change.action === 'create') this.endDraft(row.serviceId, row);
    const waited = change.action === 'update' && waits(change.old);
    if (row.slot > 0 && waits(row) !== waited)
      this.#store.view((view) => this.#checkSlot(view, row));
  }

  #checkSlot(view: View, { serviceId, slot }: Pick<TaskRow, 'serviceId' | 'slot'>): void {
    const rows = view.tasks.bySlot(serviceId, slot);
    const draft = this.#drafts.get(keyOf(serviceId, slot));
    const successors = [...rows.filter(waits), ...(draft === undefined ? [] : [draft])];
    for (const row of rows.filter(runs)) {
      const isLeaving =
        successors.some((next) => next.specVersion !== row.specVersion) &&
        !hasReplicaLimit(view.services.get(serviceId));
      if (isLeaving === this.#tasks.has(row.id)) continue;
      if (isLeaving) this.#tasks.set(row.id, serviceId);
      else this.#tasks.delete(row.id);
      this.#changed(row);
    }
  }
}
