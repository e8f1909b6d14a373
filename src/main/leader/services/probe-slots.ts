/**
 * The first slots of a large service try for all: what none of them can prepare, a thousand others need not
 * ask the registry for (SVC24). How long those wait stands in `core/restart.ts`.
 */
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../store/view.ts';
import type { Enqueue } from '../../store/controller.ts';
import { RESTART } from './core/restart.ts';
import type { Rules } from './core/rules.ts';
import { couldNotPrepare, newestFirst } from './core/tasks.ts';
import { serviceKey } from './keys.ts';

const isPastPreparing = ({ state }: TaskRow): boolean => state >= TaskState.READY;

export class ProbeSlots {
  /** Services of which slots may be waiting. */
  readonly #failing = new Set<string>();

  /** Whether the service has canaries, and the last try of each could not be prepared. */
  fail(view: View, { id, spec: { mode } }: Service, { isFresh }: Rules): boolean {
    if (mode?.case !== 'replicated' || mode.value.replicas <= RESTART.canariesAbove) return false;
    for (let slot = 1; slot <= RESTART.probeSlots; slot += 1) {
      const last = newestFirst(view.tasks.bySlot(id, slot)).find(isPastPreparing);
      if (last === undefined || !couldNotPrepare(last)) return false;
      if (!isFresh(last, view.nodes.get(last.nodeId))) return false;
    }
    this.#failing.add(id);
    return true;
  }

  /** When one gets further, the slots that have waited are looked at. */
  onTask(row: TaskRow, old: TaskRow, enqueue: Enqueue): void {
    if (this.#failing.size === 0 || row.slot > RESTART.probeSlots) return;
    if (isPastPreparing(old) || !isPastPreparing(row) || couldNotPrepare(row)) return;
    if (this.#failing.delete(row.serviceId)) enqueue(serviceKey(row.serviceId));
  }

  forget(serviceId: string): void {
    this.#failing.delete(serviceId);
  }
}
