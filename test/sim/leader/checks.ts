/** What must hold at every commit, and once the cluster is at rest. */
import assert from 'node:assert/strict';
import type { Change, Commit } from '../../../src/main/cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../src/main/cluster/store/view.ts';
import type { Node, Service } from '../../../src/shared/wire/gen/objects.ts';
import { durationMs } from '../../../src/shared/model/time.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import {
  RestartPolicyRestartCondition,
  TaskState,
  UpdateConfigUpdateOrder,
} from '../../../src/shared/wire/gen/types.ts';
import { checkStopOrder } from '../stop-order.ts';
import { checkAddresses, concernsAddresses } from './addresses.ts';
import { checkPlacedEarly } from './drafts.ts';
import { UpdatePace } from './pace.ts';
import { checkRoom, overtaking } from './room.ts';
import {
  DEFAULT_RESTART_DELAY_MS,
  endedByItself,
  hasEnded,
  isAlive,
  isDead,
  isFinal,
  isGlobal,
  isLost,
  isUpdatedAfter,
  isWanted,
  lastReportMs,
  neverRan,
  mayKeepTask,
  movedFrom,
  newestFirst,
  slotOf,
  slotRows,
  startsFirst,
} from './model.ts';

type TaskChange = Extract<Change, { readonly kind: 'task' }>;

type Start = { readonly id: string; readonly version: number; readonly createdAtMs: number };

export class Checks {
  readonly #nowMs: () => number;
  /** Who was the last to start in a slot. */
  readonly #started = new Map<string, Start>();

  /** Who was told to stop, and did not end by itself. */
  readonly #stopped = new Set<string>();

  readonly #pace: UpdatePace;

  constructor(nowMs: () => number, leaderships: () => number) {
    this.#pace = new UpdatePace(leaderships);
    this.#nowMs = nowMs;
  }

  /** @throws AssertionError */
  commit(commit: Commit, view: View): void {
    const { changes } = commit;
    checkStopOrder(commit, view, this.#nowMs());
    const assigned = changes.flatMap((change) =>
      change.kind === 'task' && isAssignment(change) ? [change.object] : [],
    );
    const created = new Set(
      changes.flatMap((one) => (one.action === 'create' ? one.object.id : [])),
    );
    assigned.forEach((row, at) => {
      const later = new Set(assigned.slice(at + 1).map(({ id }) => id));
      if (created.has(row.id)) for (const { id } of overtaking(row, view)) later.add(id);
      checkRoom(row, nodeAt(row, changes, view), view, later);
    });
    if (changes.some(concernsAddresses)) checkAddresses(view);
    for (const change of changes) {
      if (change.kind === 'task') this.#checkTask(change, changes, view);
      if (change.kind === 'service') checkFailures(change.object);
    }
  }

  #checkTask(change: TaskChange, changes: readonly Change[], view: View): void {
    const { object: row, action } = change;
    // Whoever removes a task asks for another; a slot that is given up, or is to have something else, begins anew.
    const last = this.#started.get(placeOf(row));
    const isGone = action === 'remove' || row.desiredState === TaskState.REMOVE;
    const isOther =
      action === 'create' && (last?.version !== row.specVersion || isAskedAgain(last, row, view));
    if (isOther || (isGone && last?.id === row.id)) this.#started.delete(placeOf(row));
    this.#pace.check(change, view);
    if (action === 'remove') {
      this.#stopped.delete(row.id);
      return;
    }
    if (action === 'create' && isAssignment(change))
      checkPlacedEarly(row, nodeAt(row, changes, view));
    checkProgress(change);
    checkSlot(row, view, action === 'create');
    const isStopped = !isWanted(row) && !hasEnded(row);
    if (isStopped) this.#stopped.add(row.id);
    const mayStart = row.desiredState === TaskState.RUNNING;
    if (mayStart && (action === 'create' || change.old.desiredState < row.desiredState)) {
      this.#checkDelay(row, view);
      checkStartsAlone(row, versionsIn(changes, row.serviceId, view), view);
    }
    if (action === 'create') return;
    this.#checkEnd(change.old, row, view);
    if (!isGone && change.old.state < TaskState.STARTING) this.#checkOnce(row, view);
  }

  /** What follows a task of its version that ended by itself is to run after the restart delay, not before. */
  #checkDelay(row: TaskRow, view: View): void {
    const service = view.services.get(row.serviceId);
    if (service === undefined) return;
    const rows = slotRows(row, service, view);
    // Nothing follows a task that goes with its slot.
    const inSlot = newestFirst(rows.filter((each) => each.desiredState !== TaskState.REMOVE));
    const last = inSlot[inSlot.findIndex(({ id }) => id === row.id) + 1];
    if (last === undefined || last.specVersion !== row.specVersion) return;
    if (!endedByItself(last) || this.#stopped.has(last.id) || movedFrom(row) === last.id) return;
    // No restart: a later update has come back to a version that had ended for good here.
    if (isFinal(last) && isUpdatedAfter(service, last.createdAtMs)) return;
    assert.ok(!isFinal(last), `${row.id} follows ${last.id}, which was not to be restarted`);
    // SVC2: at least half a second, whatever the policy says, unless the task ran and lasted a second.
    const delayMs = Math.max(
      !neverRan(last) && lastReportMs(last) - last.createdAtMs >= 1000 ? 0 : 500,
      durationMs(row.shared().spec.restart?.delay, DEFAULT_RESTART_DELAY_MS),
    );
    const passedMs = this.#nowMs() - lastReportMs(last);
    assert.ok(
      passedMs >= delayMs,
      `${row.id} follows ${last.id} after ${passedMs} of ${delayMs} ms`,
    );
  }

  /** With start-first a running task ends only for another one that is proven, if its node may keep it. */
  #checkEnd(old: TaskRow, row: TaskRow, view: View): void {
    const isStopped =
      old.desiredState === TaskState.RUNNING && row.desiredState === TaskState.SHUTDOWN;
    const service = view.services.get(row.serviceId);
    if (!isStopped || service === undefined || row.state !== TaskState.RUNNING) return;
    const node = view.nodes.get(row.nodeId);
    const others = slotRows(row, service, view).filter(
      (other) => other.id !== row.id && isAlive(other),
    );
    const isPaused = node?.spec.availability === NodeSpecAvailability.PAUSE;
    const isHeld = isGlobal(service) && isPaused && mayKeepTask(node, service);
    const isPlaced = others.some(({ state }) => state >= TaskState.ASSIGNED);
    assert.ok(!isHeld || isPlaced, `${row.id} ends on a paused node, which gets no other`);
    checkSuccessorIsPrepared(row, others, node, service);
    const { update, rollback } = service.spec;
    const { START_FIRST } = UpdateConfigUpdateOrder;
    // A rollback may have come to its end with the same commit.
    if (update?.order !== START_FIRST || rollback?.order !== START_FIRST) return;
    if (isLost(node) || (isGlobal(service) && !mayKeepTask(node, service))) return;
    const monitorMs = Math.min(
      durationMs(update.monitor, 5000),
      durationMs(rollback.monitor, 5000),
    );
    const hasPassedMonitor = others.some(
      (other) =>
        other.state === TaskState.RUNNING && this.#nowMs() - lastReportMs(other) >= monitorMs,
    );
    // Of two old ones, after an update upon an update, the one that has run longer goes on.
    const hasElder = others.some(
      (other) => other.state === TaskState.RUNNING && other.createdAtMs < row.createdAtMs,
    );
    assert.ok(hasPassedMonitor || hasElder, `${row.id} ends for none that is proven`);
  }

  /** A task that is not to be restarted starts once in its slot, until there was one of another version. */
  #checkOnce(row: TaskRow, view: View): void {
    const service = view.services.get(row.serviceId);
    if (service?.spec.mode?.case !== 'replicated') return;
    if (row.state < TaskState.STARTING || row.state > TaskState.RUNNING) return;
    const last = this.#started.get(placeOf(row));
    const isAgain = last !== undefined && last.id !== row.id && last.version === row.specVersion;
    const mayRunAgain = row.shared().spec.restart?.condition !== RestartPolicyRestartCondition.NONE;
    assert.ok(mayRunAgain || !isAgain, `${row.id} runs again what ${last?.id} has run`);
    // Its start may be told when another version has begun the slot anew.
    const [newest] = newestFirst(slotRows(row, service, view));
    if (newest?.specVersion !== row.specVersion) return;
    this.#started.set(placeOf(row), {
      id: row.id,
      version: row.specVersion,
      createdAtMs: row.createdAtMs,
    });
  }
}

/** SVC80: a running task does not end for a successor that is still pulling its image. */
function checkSuccessorIsPrepared(
  row: TaskRow,
  others: readonly TaskRow[],
  node: Node | undefined,
  service: Service,
): void {
  if (isDead(node) || isLost(node) || (isGlobal(service) && !mayKeepTask(node, service))) return;
  const [next, ...more] = others;
  if (next === undefined || more.length > 0 || next.desiredState !== TaskState.READY) return;
  const isPulling = next.state > TaskState.ASSIGNED && next.state < TaskState.READY;
  assert.ok(!isPulling, `${row.id} ends before ${next.id} has prepared`);
}

const placeOf = ({ serviceId, slot }: TaskRow): string => `${serviceId}.${slot}`;

const isAssignment = (change: TaskChange): boolean =>
  (change.action === 'create' ||
    (change.action === 'update' && change.old.state < TaskState.ASSIGNED)) &&
  change.object.state === TaskState.ASSIGNED;

/** An update tells no more failures than it had slots: each fails once. */
function checkFailures({ updateStatus }: Service): void {
  const [, failed, slots] = /(\d+) of (\d+) tasks failed/.exec(updateStatus?.message ?? '') ?? [];
  assert.ok(Number(failed ?? 0) <= Number(slots ?? 0), updateStatus?.message ?? '');
}

/** States never go down, a node never changes, and what has ended stays so. */
function checkProgress(change: TaskChange): void {
  if (change.action !== 'update') return;
  const { old, object: row } = change;
  assert.ok(row.desiredState >= old.desiredState, `${row.id} is to go back`);
  assert.ok(row.state >= old.state, `${row.id} goes from ${old.state} back to ${row.state}`);
  const keepsNode = old.nodeId === '' || old.nodeId === row.nodeId;
  assert.ok(keepsNode, `${row.id} moves from ${old.nodeId} to ${row.nodeId}`);
}

/** A slot has at most two live tasks. They are of one version only while the node of one is down (LIVE9), or in a move (SVC50). */
function checkSlot(row: TaskRow, view: View, isNew: boolean): void {
  const service = view.services.get(row.serviceId);
  if (service === undefined || !isWanted(row)) return;
  const slot = `${nameOf(service)}.${slotOf(row, service)}`;
  const alive = slotRows(row, service, view).filter(isAlive);
  assert.ok(alive.length <= 2, `${alive.length} tasks are to run in ${slot}`);
  const versions = new Set(alive.map(({ specVersion }) => specVersion));
  const isReplacing = alive.some(({ nodeId }) => nodeId !== '' && isDead(view.nodes.get(nodeId)));
  // When that node returns, other writes may commit before the unplaced replacement is withdrawn.
  const mayBeWithdrawn = !isNew && alive.some(({ nodeId }) => nodeId === '');
  const isMoving = (): boolean =>
    alive.some((next) => alive.some(({ id }) => id === movedFrom(next)));
  assert.ok(
    versions.size === alive.length || isReplacing || mayBeWithdrawn || isMoving(),
    `${slot} has two tasks of one version`,
  );
}

/**
 * SVC7, SVC50: only start-first or a move lets a task start beside one that is still to run.
 *
 * @param specs the service as it was at any point of this commit
 */
function checkStartsAlone(row: TaskRow, specs: readonly Service[], view: View): void {
  const [service] = specs;
  if (service === undefined || specs.some(startsFirst)) return;
  // A task that the same commit stops again never starts.
  if (!isWanted(view.tasks.get(row.id) ?? row)) return;
  const other = slotRows(row, service, view).find(
    (each) => each.id !== row.id && isAlive(each) && each.desiredState >= TaskState.RUNNING,
  );
  assert.ok(
    other === undefined || other.id === movedFrom(row),
    `${row.id} starts beside ${other?.id} without start-first`,
  );
}

function versionsIn(changes: readonly Change[], serviceId: string, view: View): Service[] {
  const earlier = changes.flatMap((change) =>
    change.kind === 'service' && change.action === 'update' && change.old.id === serviceId
      ? [change.old]
      : [],
  );
  const service = view.services.get(serviceId);
  return service === undefined ? [] : [service, ...earlier];
}

const nameOf = ({ spec }: Service): string => spec.annotations.name;

/** Whether a later update, a rollback say, has come back to the version and finds another still running in the slot (SVC115). */
function isAskedAgain(last: Start, row: TaskRow, view: View): boolean {
  const service = view.services.get(row.serviceId);
  if (service === undefined || !isUpdatedAfter(service, last.createdAtMs)) return false;
  return slotRows(row, service, view).some(
    (other) => other.specVersion !== row.specVersion && !hasEnded(other),
  );
}

/** The node of a task as it was when the task was written: the same commit may go on to change it. */
function nodeAt(row: TaskRow, changes: readonly Change[], view: View): Node | undefined {
  const after = changes.slice(changes.findIndex(({ object }) => object === row));
  const next = after.find(({ kind, object }) => kind === 'node' && object.id === row.nodeId);
  return next?.kind === 'node' && next.action === 'update' ? next.old : view.nodes.get(row.nodeId);
}
