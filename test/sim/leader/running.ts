/**
 * What runs on the workers, whatever the leader knows: in a slot no task starts before the one before it has
 * stopped, but beside it with start-first or in a move, or for one that nobody can ask.
 */
import assert from 'node:assert/strict';
import type { StatusUpdate } from '../../../src/main/orchestration/agent/tasks.ts';
import type { Commit, Store } from '../../../src/main/cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../src/main/cluster/store/view.ts';
import { durationMs, millisOf } from '../../../src/shared/model/time.ts';
import type { Service } from '../../../src/shared/wire/gen/objects.ts';
import { TaskState, UpdateConfigUpdateOrder } from '../../../src/shared/wire/gen/types.ts';
import { isDead, isGlobal, movedFrom } from './model.ts';

/** How long a task waits for the one before it, besides that one's grace period. */
const TIMEOUT_MS = 60_000;

export class Running {
  readonly #store: Store;
  readonly #nowMs: () => number;
  /** The node of each task that runs. */
  readonly #runs = new Map<string, string>();
  /** When tasks were told to stop; -Infinity for those that nobody waits for. */
  readonly #reportedMs = new Map<string, number>();
  /** Tasks that were told to run while their service started first: no later spec can take that back. */
  readonly #startFirst = new Set<string>();

  constructor(store: Store, nowMs: () => number) {
    this.#store = store;
    this.#nowMs = nowMs;
  }

  /** Tasks of a worker have come to other states. @throws AssertionError */
  report(nodeId: string, updates: readonly StatusUpdate[]): void {
    for (const { taskId, status } of updates) {
      const runs = status.state === TaskState.STARTING || status.state === TaskState.RUNNING;
      if (!runs) this.#runs.delete(taskId);
      else if (!this.#runs.has(taskId)) {
        this.#runs.set(taskId, nodeId);
        this.#store.view((view) => this.#checkStart(taskId, view));
      }
    }
  }

  /** Notes who has to stop, and who is given up. */
  onChanges({ changes }: Commit): void {
    for (const change of changes) {
      if (change.kind === 'node' && isDead(change.object)) this.#giveUp(change.object.id);
      if (change.kind !== 'task') continue;
      const { id, desiredState, state } = change.object;
      if (desiredState === TaskState.RUNNING) this.#noteOrder(change.object);
      // Whoever removes a task, or its slot, asks for no order; and a node that no longer fits is not waited for.
      const isGivenUp = desiredState === TaskState.REMOVE || state > TaskState.RUNNING;
      if (change.action === 'remove' || isGivenUp) this.#reportedMs.set(id, -Infinity);
      else if (desiredState === TaskState.SHUTDOWN && !this.#reportedMs.has(id)) {
        // Patience counts from the leader's decision, however long that takes to commit.
        this.#reportedMs.set(id, millisOf(change.object.toTask().meta.updatedAt));
      }
    }
  }

  #noteOrder({ id, serviceId }: TaskRow): void {
    const service = this.#store.view((view) => view.services.get(serviceId));
    if (service !== undefined && startsFirst(service)) this.#startFirst.add(id);
  }

  #giveUp(lostId: string): void {
    this.#store.view((view) => {
      for (const { id } of view.tasks.byNode(lostId)) this.#reportedMs.set(id, -Infinity);
    });
  }

  #checkStart(taskId: string, view: View): void {
    const row = view.tasks.get(taskId);
    const service = view.services.get(row?.serviceId ?? '');
    if (row === undefined || service === undefined) return;
    // Its node could not be asked, and goes on with what it knew.
    if (this.#reportedMs.get(taskId) === -Infinity) return;
    for (const [otherId, nodeId] of this.#runs) {
      const other = otherId === taskId ? undefined : view.tasks.get(otherId);
      if (other === undefined || !isSameSlot(row, other, service)) continue;
      if (movedFrom(row) === otherId) continue;
      const isBeside: boolean =
        (startsFirst(service) || this.#startFirst.has(taskId)) &&
        other.specVersion !== row.specVersion;
      const waitedMs = this.#nowMs() - (this.#reportedMs.get(otherId) ?? Infinity);
      const text = `${taskId} starts while ${otherId} runs on ${nodeId}, told to stop ${waitedMs} ms ago`;
      assert.ok(isBeside || waitedMs >= graceMsOf(other) + TIMEOUT_MS, text);
    }
  }
}

function graceMsOf(row: TaskRow): number {
  const { runtime } = row.shared().spec;
  const grace = runtime?.case === 'container' ? runtime.value.stopGracePeriod : undefined;
  return durationMs(grace, 10_000);
}

const isSameSlot = (a: TaskRow, b: TaskRow, service: Service): boolean =>
  a.serviceId === b.serviceId && (isGlobal(service) ? a.nodeId === b.nodeId : a.slot === b.slot);

/** A rollback may be under way, or have been until just now. */
const startsFirst = ({ spec: { update, rollback } }: Service): boolean =>
  [update?.order, rollback?.order].includes(UpdateConfigUpdateOrder.START_FIRST);
