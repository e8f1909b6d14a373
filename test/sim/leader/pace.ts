/**
 * The pace of updates, as tasks show it: after the first new task of a slot runs or has ended comes the delay of the
 * update, and only then the next slot. Only what begins beside a running task is sure to be the update's own doing,
 * and with one slot at a time there is nothing to count.
 */
import assert from 'node:assert/strict';
import type { TaskChange } from '../../../src/main/cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../src/main/cluster/store/view.ts';
import { durationMs } from '../../../src/shared/model/time.ts';
import type { Service } from '../../../src/shared/wire/gen/objects.ts';
import { TaskState, UpdateStatusUpdateState } from '../../../src/shared/wire/gen/types.ts';
import { endedByItself, isFresh, isWanted, lastReportMs, slotOf, slotRows } from './model.ts';

type Settled = {
  readonly taskId: string;
  readonly version: number;
  readonly atMs: number;
  readonly leaderships: number;
  isDeleted: boolean;
};

export class UpdatePace {
  /** When the last slot of a service came to its new version, by that. */
  readonly #settled = new Map<string, Settled>();
  /** Slots that have, with the version: the history may lose their first new task, and the next is no first. */
  readonly #past = new Set<string>();

  readonly #leaderships: () => number;

  constructor(leaderships: () => number) {
    this.#leaderships = leaderships;
  }

  /** @throws AssertionError */
  check(change: TaskChange, view: View): void {
    const { object: row } = change;
    const service = view.services.get(row.serviceId);
    const settled = this.#settled.get(row.serviceId);
    if (change.action === 'remove' && isWanted(row) && settled?.taskId === row.id)
      settled.isDeleted = true;
    if (service?.updateStatus?.state !== UpdateStatusUpdateState.UPDATING) return;
    const before = othersOf(row, service, view);
    const isOlder = (other: TaskRow): boolean =>
      !isFresh(other, service, view) && other.createdAtMs <= row.createdAtMs;
    const isFirst = before.length > 0 && before.every(isOlder);
    if (!isFirst) return;
    if (change.action === 'create') this.#checkBegin(row, before, service);
    if (change.action !== 'update') return;
    // One that was taken from its node has tried nothing.
    const hasTried = isWanted(row) && (row.state === TaskState.RUNNING || endedByItself(row));
    if (change.old.state >= TaskState.RUNNING || !hasTried) return;
    const slot = `${service.id} ${slotOf(row, service)} ${row.specVersion}`;
    if (this.#past.has(slot)) return;
    this.#past.add(slot);
    this.#settled.set(service.id, {
      taskId: row.id,
      version: row.specVersion,
      atMs: lastReportMs(row),
      leaderships: this.#leaderships(),
      isDeleted: false,
    });
  }

  #checkBegin(row: TaskRow, before: readonly TaskRow[], { id, spec }: Service): void {
    const runsBeside = before.some((old) => isWanted(old) && old.state === TaskState.RUNNING);
    const settled = this.#settled.get(id);
    if (!runsBeside || spec.update?.parallelism !== 1) return;
    if (settled?.version !== row.specVersion || settled.atMs > row.createdAtMs) return;
    // SVC10: a new leader reads the delay from the task, and an operator has deleted it.
    if (settled.isDeleted && settled.leaderships !== this.#leaderships()) return;
    const restedMs = row.createdAtMs - settled.atMs;
    const delayMs = durationMs(spec.update.delay);
    assert.ok(restedMs >= delayMs, `${row.id} is updated after ${restedMs} of ${delayMs} ms`);
  }
}

/** What else there is, or was, in its slot. */
const othersOf = (row: TaskRow, service: Service, view: View): readonly TaskRow[] =>
  slotRows(row, service, view).filter(
    ({ id, desiredState }) => id !== row.id && desiredState < TaskState.REMOVE,
  );
