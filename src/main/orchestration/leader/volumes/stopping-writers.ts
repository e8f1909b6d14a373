/** An index of the tasks that may still write to data although they should not, or that must be its only writer. */
import {
  type DataUse,
  possibleDataUses,
  writesSharableData,
} from '../../../../shared/model/data/data.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { UNFIT_MESSAGE } from '../../../../shared/model/tasks/unfit.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change, Store } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf } from '../../../workloads/volumes/bindings.ts';
import { nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import { isRun, SHARES_VOLUMES_LABEL } from '../../../../shared/model/services/runs.ts';
import { hasEnded, isWanted } from '../../../../shared/model/states.ts';

/**
 * Whether the leader wrote its end. Its node then never reports when the container has stopped.
 * A node reports its departure only after it has removed all of its tasks, so their end is known.
 */
export const isPresumedEnded = ({ state, message }: TaskRow): boolean =>
  (state === TaskState.ORPHANED && message !== NODE_MESSAGE.departed) ||
  (state === TaskState.REJECTED && message === UNFIT_MESSAGE);

export const mayRun = (row: TaskRow): boolean => row.state >= TaskState.ASSIGNED && !hasEnded(row);

/** A one-off command that found its data unused (RUN2). */
export function wantsSoleAccess(row: TaskRow): boolean {
  const annotations = row.shared().serviceAnnotations;
  return isRun(annotations) && !(SHARES_VOLUMES_LABEL in annotations.labels);
}

const isSoleWriter = (row: TaskRow): boolean =>
  row.desiredState === TaskState.COMPLETE && wantsSoleAccess(row);

/** The data that a task may write to and that another task could mount. */
export const writtenBy = (row: TaskRow): readonly DataUse[] =>
  possibleDataUses(claimantOf(row)).filter(({ writes, kind }) => writes && kind !== 'anonymous');

/** Paths can contain each other, so all of them share one entry. */
const entryOf = ({ key }: DataUse): string => (key.includes('/') ? '/' : key);

export class StoppingWriters {
  readonly #store: Store;
  /** Task ids by `entryOf`, then by node id. */
  readonly #byName = new Map<string, Map<string, Set<string>>>();
  readonly #names = new Map<string, readonly string[]>();
  /** Whether any service or stored task has written to such data in this term. */
  #isInUse = false;

  constructor(store: Store) {
    this.#store = store;
  }

  onChange(change: Change): void {
    if (change.kind === 'service') {
      const { id, spec } = change.object;
      this.#isInUse ||= writesSharableData(spec.task);
      if (change.action !== 'remove' || !this.#isInUse) return;
      // Its tasks are still wanted until the services controller removes them.
      this.#store.view((view) => {
        for (const row of view.tasks.byService(id)) if (mayRun(row)) this.#add(row);
      });
    } else if (change.kind === 'task') {
      const row = change.object;
      const isGone = change.action === 'remove' || (hasEnded(row) && !isPresumedEnded(row));
      if (isGone) this.#delete(row);
      else if (row.state < TaskState.ASSIGNED) return;
      else if (hasEnded(row) || !isWanted(row) || isSoleWriter(row)) this.#add(row);
      else if (change.action === 'create') this.#onStored(row);
    }
  }

  /** A new leader finds a running task, whose service may be gone. */
  #onStored(row: TaskRow): void {
    if (!writesSharableData(row.shared().spec)) return;
    this.#isInUse = true;
    if (this.#store.view((view) => view.services.get(row.serviceId)) === undefined) this.#add(row);
  }

  #add(row: TaskRow): void {
    if (!writesSharableData(row.shared().spec)) return;
    const names = writtenBy(row).map(entryOf);
    this.#names.set(row.id, names);
    for (const name of names) {
      const byNode = this.#byName.get(name) ?? new Map<string, Set<string>>();
      byNode.set(row.nodeId, (byNode.get(row.nodeId) ?? new Set<string>()).add(row.id));
      this.#byName.set(name, byNode);
    }
  }

  #delete(row: TaskRow): void {
    if (this.#names.size === 0) return;
    for (const name of this.#names.get(row.id) ?? []) {
      const byNode = this.#byName.get(name);
      const ids = byNode?.get(row.nodeId);
      if (ids?.delete(row.id) === true && ids.size === 0) byNode?.delete(row.nodeId);
      if (byNode?.size === 0) this.#byName.delete(name);
    }
    this.#names.delete(row.id);
  }

  /** The tasks that may write to this data from the node, as they are in `view`, where they may have ended since. */
  *of(view: View, use: DataUse, nodeId: string): Iterable<TaskRow> {
    const byNode = this.#byName.get(entryOf(use));
    if (byNode === undefined) return;
    const nodeIds =
      use.kind === 'remote' ? byNode.keys() : nodesOfMachine(view, nodeId).map(({ id }) => id);
    for (const each of nodeIds) {
      for (const id of byNode.get(each) ?? []) {
        const row = view.tasks.get(id);
        if (row !== undefined) yield row;
      }
    }
  }
}
