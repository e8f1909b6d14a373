/**
 * The first slots of a large service act as probes. While none of their tasks can prepare, the
 * other slots back off instead of all querying the registry (SVC24). The delays are in
 * `core/restart.ts`.
 */
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import type { Enqueue } from '../../../cluster/store/controller.ts';
import { RESTART } from './core/restart.ts';
import type { Rules } from './core/rules.ts';
import { couldNotPrepare, newestFirst } from './core/tasks.ts';
import { serviceKey } from './keys.ts';

const isPastPreparing = ({ state }: TaskRow): boolean => state >= TaskState.READY;

export class ProbeSlots {
  /** The IDs of services whose first slots fail to prepare, so that the rest may be backing off. */
  readonly #failing = new Set<string>();

  /**
   * Whether the service is large, and the last task in each of its first slots failed to prepare.
   */
  fail(view: View, { id, spec: { mode } }: Service, { isFresh }: Rules): boolean {
    if (mode?.case !== 'replicated' || mode.value.replicas <= RESTART.probesAbove) return false;
    for (let slot = 1; slot <= RESTART.probeSlots; slot += 1) {
      const last = newestFirst(view.tasks.bySlot(id, slot)).find(isPastPreparing);
      if (last === undefined || !couldNotPrepare(last)) return false;
      if (!isFresh(last, view.nodes.get(last.nodeId))) return false;
    }
    this.#failing.add(id);
    return true;
  }

  /** Ends the other slots' backoff when a task in one of the service's first slots has prepared. */
  onTask(row: TaskRow, old: TaskRow, enqueue: Enqueue): void {
    if (this.#failing.size === 0 || row.slot > RESTART.probeSlots) return;
    if (isPastPreparing(old) || !isPastPreparing(row) || couldNotPrepare(row)) return;
    if (this.#failing.delete(row.serviceId)) enqueue(serviceKey(row.serviceId));
  }

  forget(serviceId: string): void {
    this.#failing.delete(serviceId);
  }
}
