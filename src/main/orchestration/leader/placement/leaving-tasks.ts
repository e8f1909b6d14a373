/**
 * Running tasks whose successors are being placed or prepared (PL83). They do not count as active, so that an
 * update spreads its tasks as if it had stopped the old ones first.
 */
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change, Store } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';

const waits = ({ desiredState, state }: TaskRow): boolean =>
  desiredState === TaskState.READY && state <= TaskState.READY;

const runs = ({ desiredState, state }: TaskRow): boolean =>
  desiredState === TaskState.RUNNING && state === TaskState.RUNNING;

/** The old task stays if its successor fails, so it must count against a replica limit. */
const hasReplicaLimit = (service: Service | undefined): boolean =>
  (service?.spec.task.placement?.maxReplicas ?? 0) > 0;

export class LeavingTasks {
  readonly #store: Pick<Store, 'view'>;
  /** The service's ID, by task ID. */
  readonly #tasks = new Map<string, string>();

  constructor(store: Pick<Store, 'view'>) {
    this.#store = store;
  }

  has(row: TaskRow): boolean {
    return this.#tasks.size > 0 && this.#tasks.has(row.id);
  }

  /** @param changed called for each other task that begins or ceases to be leaving */
  note(change: Change, changed: (row: TaskRow) => void): void {
    if (change.kind === 'service' && hasReplicaLimit(change.object)) {
      const ids = [...this.#tasks].filter(([, serviceId]) => serviceId === change.object.id);
      this.#store.view((view) => {
        for (const row of ids.flatMap(([id]) => view.tasks.get(id) ?? []))
          this.#checkSlot(view, row, changed);
      });
    }
    if (change.kind !== 'task') return;
    const row = change.object;
    if (this.#tasks.size > 0 && (change.action === 'remove' || !runs(row)))
      this.#tasks.delete(row.id);
    const waited = change.action === 'update' && waits(change.old);
    if (row.slot > 0 && waits(row) !== waited)
      this.#store.view((view) => this.#checkSlot(view, row, changed));
  }

  #checkSlot(view: View, { serviceId, slot }: TaskRow, changed: (row: TaskRow) => void): void {
    const rows = view.tasks.bySlot(serviceId, slot);
    for (const row of rows.filter(runs)) {
      const isLeaving =
        rows.some((next) => waits(next) && next.specVersion !== row.specVersion) &&
        !hasReplicaLimit(view.services.get(serviceId));
      if (isLeaving === this.#tasks.has(row.id)) continue;
      if (isLeaving) this.#tasks.set(row.id, serviceId);
      else this.#tasks.delete(row.id);
      changed(row);
    }
  }
}
