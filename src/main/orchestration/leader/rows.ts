/** Reads a service's tasks: those of one slot, or all of them in pieces. */
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import type { Leading, Write } from '../../cluster/store/controller.ts';
import type { SlotKey } from './services/core/ledger.ts';

/** Tasks read before yielding. */
const ROWS_AT_ONCE = 500;

/** A step of a reconcile, called with `yield*`. */
export type Part<T = void> = Generator<Write | Promise<unknown> | undefined, T, void>;

export function rowsOf(view: View, serviceId: string, slot: SlotKey): readonly TaskRow[] {
  if (typeof slot === 'number') return view.tasks.bySlot(serviceId, slot);
  return view.tasks.byNode(slot).filter((row) => row.serviceId === serviceId);
}

/** Visits a service's tasks until `meet` returns true. */
export function* eachTask(
  { store }: Pick<Leading, 'store'>,
  { id }: Service,
  meet: (row: TaskRow, view: View) => boolean | void,
): Part {
  let from: string | undefined;
  for (;;) {
    from = store.head((view) => {
      const { rows, next } = view.tasks.pieceOfService(id, from, ROWS_AT_ONCE);
      return rows.some((row) => meet(row, view) === true) ? undefined : next;
    });
    if (from === undefined) return;
    yield undefined;
  }
}
