/** What must hold for moves, and for a cluster that has been rebalanced. */
import assert from 'node:assert/strict';
import type { Commit } from '../../../src/main/cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../src/main/cluster/store/view.ts';
import { durationMs } from '../../../src/shared/model/time.ts';
import type { Service } from '../../../src/shared/wire/gen/objects.ts';
import {
  RestartPolicyRestartCondition,
  TaskState,
  UpdateStatusUpdateState,
} from '../../../src/shared/wire/gen/types.ts';
import {
  isAlive,
  isFresh,
  isLost,
  isWanted,
  lastReportMs,
  movedFrom,
  startsFirst,
} from './model.ts';

type Move = { readonly oldId: string; readonly serviceId: string; readonly nodeId: string };

export class MoveChecks {
  /** By the ID of the new task. */
  readonly #open = new Map<string, Move>();
  readonly #nowMs: () => number;
  readonly #count: (what: string) => void;
  begun = 0;

  constructor(nowMs: () => number, count: (what: string) => void) {
    this.#nowMs = nowMs;
    this.#count = count;
  }

  /** @throws AssertionError */
  commit({ changes }: Commit, view: View): void {
    const created = changes.flatMap((change) =>
      change.kind === 'task' && change.action === 'create' ? [change.object] : [],
    );
    const isDisturbed = changes.some(({ kind }) => kind !== 'task');
    for (const [id, move] of this.#open) {
      const [old, next] = [view.tasks.get(move.oldId), view.tasks.get(id)];
      if (old !== undefined && next !== undefined && isWanted(old) && isWanted(next)) continue;
      this.#open.delete(id);
      this.#count(next !== undefined && isWanted(next) ? 'a move finishes' : 'a move is undone');
      if (old !== undefined && !isDisturbed) this.#checkEnd(old, next, view);
    }
    for (const row of created) {
      this.#checkBegin(row);
      const service = view.services.get(row.serviceId);
      // REB3. The spec may have changed later in the same commit.
      if (service !== undefined && movedFrom(row) !== undefined && !isDisturbed)
        assert.ok(startsFirst(service), `${row.id} runs beside a task that must stop first`);
    }
  }

  /** REB4: one move at a time for each service and each receiving node. */
  #checkBegin(row: TaskRow): void {
    const { id, serviceId, nodeId } = row;
    const oldId = movedFrom(row);
    if (oldId === undefined) return;
    for (const other of this.#open.values()) {
      assert.notEqual(other.serviceId, serviceId, `${id} is a second move of its service`);
      assert.notEqual(other.nodeId, nodeId, `${id} is a second move to its node`);
    }
    this.#open.set(id, { oldId, serviceId, nodeId });
    this.begun += 1;
  }

  /** SVC51: a healthy old task stops only for a new one that has passed the monitor period. */
  #checkEnd(old: TaskRow, next: TaskRow | undefined, view: View): void {
    const service = view.services.get(old.serviceId);
    const isStopped = old.desiredState === TaskState.SHUTDOWN && old.state === TaskState.RUNNING;
    if (service === undefined || !isStopped) return;
    if (isLost(view.nodes.get(old.nodeId)) || !isFresh(old, service, view)) return;
    // It may have ended or been deleted later in the same commit.
    if (next === undefined || (next.desiredState !== TaskState.REMOVE && !isAlive(next))) return;
    const { update, rollback } = service.spec;
    const monitorMs = Math.min(...[update, rollback].map((c) => durationMs(c?.monitor, 5000)));
    const ranMs = next.state === TaskState.RUNNING ? this.#nowMs() - lastReportMs(next) : -1;
    assert.ok(isWanted(next) && ranMs >= monitorMs, `${old.id} is stopped for an unproven move`);
  }
}

/** A task that would be better off on another node, of the services that nothing holds back. All nodes are active. */
export function imbalance(view: View, concerns: (service: Service) => boolean): string | undefined {
  for (const service of view.services.all()) {
    if (!concerns(service) || !isFree(service, view)) continue;
    const counts = Array.from(view.nodes.all(), ({ id }) => {
      const rows = view.tasks.byNode(id).filter((row) => isAlive(row) && row.jobIteration < 0);
      const own = rows.filter(({ serviceId }) => serviceId === service.id).length;
      return { id, own, all: rows.length };
    });
    const max = service.spec.task.placement?.maxReplicas || Infinity;
    for (const from of counts) {
      const to = counts.find(
        ({ own, all }) =>
          own < max && (own <= from.own - 2 || (own === from.own - 1 && all <= from.all - 2)),
      );
      if (to !== undefined)
        return `${service.spec.annotations.name} is on ${from.id}, not ${to.id}`;
    }
  }
  return undefined;
}

function isFree(service: Service, view: View): boolean {
  const { spec, updateStatus } = service;
  const { reservations } = spec.task.resources ?? {};
  const { PAUSED, ROLLBACK_PAUSED } = UpdateStatusUpdateState;
  return (
    spec.mode?.case === 'replicated' &&
    startsFirst(service) &&
    spec.task.restart?.condition !== RestartPolicyRestartCondition.NONE &&
    (reservations?.nanoCpus ?? 0) === 0 &&
    ![PAUSED, ROLLBACK_PAUSED].some((state) => state === updateStatus?.state) &&
    view.tasks
      .byService(service.id)
      .filter(isWanted)
      .every((row) => row.state === TaskState.RUNNING && isFresh(row, service, view))
  );
}
