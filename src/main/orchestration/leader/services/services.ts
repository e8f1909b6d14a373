/**
 * The services controller. It keeps the number and version of tasks in line with the specs of
 * services and jobs. It creates and stops all their tasks, except that a rebalance creates its own
 * replacement tasks.
 */
import { mountsOf } from '../../../../shared/model/tasks/docker-socket.ts';
import { isUnresponsive } from '../../../../shared/model/nodes/node-status.ts';
import { awaitsFirstRun } from '../../../../shared/model/services/schedule.ts';
import { isHalted } from '../../../../shared/model/data/volume-moves.ts';
import { type Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { slotsOf } from '../../../workloads/volumes/moves/groups.ts';
import { haltedStackOf, haltedTasksOf } from '../../../workloads/volumes/moves/stack-halt.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Enqueue,
} from '../../../cluster/store/controller.ts';
import { tasksPerWrite } from './batch.ts';
import type { SlotKey } from './core/ledger.ts';
import { isGlobal } from './core/rules.ts';
import { slotOf } from './core/survey.ts';
import { endedByItself, isLost } from './core/tasks.ts';
import { type EarlyOptions, EarlyPlacement } from './early-placement.ts';
import {
  canBatchSlots,
  backKey,
  DRAFTS_KEY,
  nodeKey,
  rolloutKey,
  serviceKey,
  slotKey,
  slotOfKey,
  subjectOf,
  waitKey,
} from './keys.ts';
import { isOf } from './records.ts';
import { leadRollout } from './rollout.ts';
import type { Part } from '../rows.ts';
import { isUpdating, type NodeCalls, Slots } from './slots.ts';
import { surveyService } from './survey.ts';
import { Waits } from './waits.ts';
import { keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { hasEnded, isDead, isWanted } from '../../../../shared/model/states.ts';
import { isHeldByRestore } from '../../../workloads/volumes/restore-hold.ts';
import { isVolumeLost } from '../../../workloads/volumes/moves/wishes.ts';
import { hasHold } from '../../../workloads/volumes/backups/held-services.ts';
import { backupStateOf } from '../../../workloads/volumes/backup-state.ts';

/** How many tasks of a deleted service are marked for removal in one write. */
const REMOVED_AT_ONCE = 100;

export class Services implements Controller {
  readonly name = 'services';
  readonly hasUnlimitedWaits = true;
  readonly #leading: Leading;
  readonly #slots: Slots;
  readonly #waits: Waits;
  /** IDs of global services; may include removed ones. */
  readonly #global = new Set<string>();
  /** IDs of the volumes whose restore may keep their stack's tasks stopped. */
  readonly #halting = new Set<string>();

  /**
   * @param early enables placing tasks before they are stored (`early-placement.ts`). Without it,
   * every task is stored first and placed afterwards.
   */
  constructor(leading: Leading, calls?: NodeCalls, early?: EarlyOptions) {
    this.#leading = leading;
    this.#waits = new Waits(leading, calls?.runsContainer);
    this.#slots = new Slots(
      leading,
      this.#waits,
      calls,
      early && new EarlyPlacement(leading, early),
    );
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    // A service's new tasks arrive together, so look the service up only once for all of them.
    let knownId = '';
    for (const change of changes) {
      this.#slots.heldStops.onChange(change, enqueue);
      this.#slots.startGate.onChange(change, enqueue);
      this.#slots.pulls.onChange(change);
      if (change.kind === 'service') this.#onService(change, enqueue);
      if (change.kind === 'resource') this.#onResource(change, enqueue);
      if (change.kind === 'node' && concernsSlots(change)) {
        const isBack = change.action === 'update' && isUnresponsive(change.old);
        this.#waits.checkAll(enqueue);
        enqueue((isBack ? backKey : nodeKey)(change.object.id));
      }
      if (change.kind !== 'task' || change.object.serviceId === '') continue;
      if (change.action === 'update') this.#onProgress(change.object, change.old, enqueue);
      else if (change.action === 'remove') this.#onRemoval(change.object, enqueue);
      else if (change.object.desiredState === TaskState.READY)
        this.#enqueueSlot(change.object, enqueue);
      else if (change.object.serviceId !== knownId) {
        knownId = change.object.serviceId;
        if (this.#serviceOf(change.object) === undefined) enqueue(serviceKey(knownId));
      }
    }
  }

  #onService(change: Extract<Change, { readonly kind: 'service' }>, enqueue: Enqueue): void {
    const { object: service, action } = change;
    if (isGlobal(service)) this.#global.add(service.id);
    if (action === 'remove') this.#global.delete(service.id);
    this.#waits.onService(change, enqueue);
    if (action !== 'update' || !isOf(change.old, service)) enqueue(serviceKey(service.id));
  }

  /**
   * Enqueues the slots that use a changed volume. Their tasks must stop for a restore, a failover,
   * or the final copy of a volume move.
   */
  #onResource(change: Change, enqueue: Enqueue): void {
    const volume = volumeRecords.of(change);
    if (volume === undefined) return;
    this.#haltStack(volume.id, enqueue);
    if (this.#leading.store.head((view) => isVolumeLost(view, volume.value)))
      this.#waits.checkAll(enqueue);
    if (!isHalted(volume.value)) return;
    for (const { service, slot } of this.#leading.store.head((view) => slotsOf(view, volume)))
      enqueue(slotKey(service.id, slot));
  }

  /**
   * Enqueues the slots whose tasks must stop for a volume's restore. It reads the volume from the
   * store rather than from the change, because a new leader may replay an outdated change.
   */
  #haltStack(volumeId: string, enqueue: Enqueue): void {
    this.#leading.store.head((view) => {
      const volume = volumeRecords.get(view, volumeId);
      const stack = volume === undefined ? '' : haltedStackOf(volume.value);
      if (stack !== '' || (volume && backupStateOf(view, volumeId)?.hookOperationId))
        this.#halting.add(volumeId);
      else this.#halting.delete(volumeId);
      for (const row of haltedTasksOf(view, stack))
        if (!hasEnded(row)) this.#enqueueSlot(row, enqueue);
    });
  }

  #isStackHalted(row: TaskRow): boolean {
    const service = this.#halting.size === 0 ? undefined : this.#serviceOf(row);
    if (service === undefined) return false;
    return this.#leading.store.head((view) => isHeldByRestore(view, service));
  }

  #mayAwaitResume({ state, desiredState, serviceId }: TaskRow): boolean {
    if (state !== TaskState.READY || desiredState !== TaskState.READY) return false;
    return this.#leading.store.head((view) => hasHold(view, serviceId));
  }

  #onProgress(row: TaskRow, old: TaskRow, enqueue: Enqueue): void {
    if (this.#isStackHalted(row) || this.#mayAwaitResume(row)) this.#enqueueSlot(row, enqueue);
    this.#waits.onTask(row, old, enqueue);
    this.#slots.probeSlots.onTask(row, old, enqueue);
    if (this.#waits.needsReason(row) || awaitsStartGate(row, old)) this.#enqueueSlot(row, enqueue);
    // The old task may have been kept running only until its replacement had a node.
    const isPlaced = old.state < TaskState.ASSIGNED && row.state >= TaskState.ASSIGNED;
    if (isPlaced && row.desiredState === TaskState.READY) this.#enqueueSlot(row, enqueue);
    const hasRun = old.state === TaskState.RUNNING;
    if (hasEnded(row) && !hasEnded(old)) this.#enqueueSlot(row, enqueue, ranMsOf(row, old));
    const isStart = row.state === TaskState.RUNNING && !hasRun;
    if (isStart) this.#slots.ports.askSoon(row.serviceId, enqueue);
    // That a task has prepared, started or found no node matters only while its service is being
    // updated.
    const hasReason = old.state === TaskState.PENDING && row.err !== old.err;
    if (
      (isStart || hasReason || hasJustPrepared(row, old)) &&
      this.#slots.records.has(row.serviceId)
    )
      this.#enqueueSlot(row, enqueue);
  }

  #onRemoval(row: TaskRow, enqueue: Enqueue): void {
    this.#waits.onTask(row, undefined, enqueue);
    // The slot may now be empty, so reconcile the whole service, which creates missing slots.
    if (isWanted(row)) enqueue(serviceKey(row.serviceId));
    // Another task may be waiting for the deleted one to stop.
    else if (!hasEnded(row)) this.#enqueueSlot(row, enqueue);
  }

  #serviceOf({ serviceId }: TaskRow): Service | undefined {
    return this.#leading.store.head((view) => view.services.get(serviceId));
  }

  /** Enqueues the task's slot. @param ranMs how long the task ran, if it has just ended */
  #enqueueSlot(row: TaskRow, enqueue: Enqueue, ranMs?: number): void {
    if (row.desiredState >= TaskState.REMOVE) return;
    const service = this.#serviceOf(row);
    if (service === undefined) {
      enqueue(serviceKey(row.serviceId));
      return;
    }
    const slot = slotOf(row, { isGlobal: isGlobal(service) });
    enqueue(slotKey(service.id, slot));
    if (ranMs === undefined || !endedByItself(row)) return;
    // During an update, create the service's in-memory record if it is missing: a new leader may
    // see the task end before it has reconciled the service.
    const { records } = this.#slots;
    const record = isUpdating(service) ? records.open(service) : records.get(service);
    record?.ledger.noteEnd(slot, row.id, ranMs);
  }

  readonly canBatch = canBatchSlots;

  *reconcile(key: string, enqueue: Enqueue, more: readonly string[]): Reconciliation {
    if (key === DRAFTS_KEY) return this.#slots.early?.expire();
    const subject = subjectOf(key);
    if (subject.kind === 'node') {
      yield* this.#reconcileNode(subject.nodeId, subject.isBack, enqueue);
      return undefined;
    }
    const { serviceId } = subject;
    if (subject.kind === 'wait') {
      yield* this.#waits.reconcile(serviceId, enqueue);
      return undefined;
    }
    if (subject.kind === 'ports') return yield* this.#slots.ports.reconcile(serviceId);
    if (subject.kind === 'rollout') return yield* leadRollout(this.#slots, serviceId, enqueue);
    if (subject.kind === 'service') {
      yield* this.#reconcileService(serviceId, enqueue);
      return undefined;
    }
    yield* this.#reconcileSlots(serviceId, [key, ...more], enqueue);
    return undefined;
  }

  *#reconcileSlots(serviceId: string, keys: readonly string[], enqueue: Enqueue): Part {
    const service = this.#leading.store.head((view) => view.services.get(serviceId));
    if (service === undefined) return;
    const slots = keys.map((key) => slotOfKey(key, { isGlobal: isGlobal(service) }));
    yield* this.#slots.reconcileAll(service, slots, enqueue);
  }

  *#reconcileService(serviceId: string, enqueue: Enqueue): Part {
    const service = this.#leading.store.head((view) => view.services.get(serviceId));
    this.#slots.ports.onService(serviceId, service, enqueue);
    if (service === undefined) {
      this.#slots.records.forget(serviceId);
      this.#slots.probeSlots.forget(serviceId);
      yield* this.#abandon(serviceId);
      return;
    }
    if (service.spec.mode === undefined || awaitsFirstRun(service)) return;
    // Check the dependencies first, which enqueues this service again.
    if (this.#waits.isUnknown(service)) {
      enqueue(waitKey(serviceId));
      return;
    }
    yield* surveyService(this.#slots, service, enqueue);
    enqueue(rolloutKey(serviceId));
  }

  /** Marks all tasks of a removed service for removal. */
  *#abandon(serviceId: string): Part {
    for (let from: string | undefined; ;) {
      const found = this.#leading.store.head((view) => {
        const piece = view.tasks.pieceOfService(serviceId, from, REMOVED_AT_ONCE);
        const left = piece.rows.filter((row) => row.desiredState < TaskState.REMOVE);
        const specs = new Set(left.map((row) => row.shared()));
        const sizes = [...specs].map((shared) => Task.encode(Task.create(shared)).length);
        const ids = left.map((row) => row.id);
        return { ids, next: piece.next, atOnce: tasksPerWrite(Math.max(0, ...sizes)) };
      });
      const { ids, next, atOnce } = found;
      for (let at = 0; at < ids.length; at += atOnce) {
        yield (tx) => {
          for (const id of ids.slice(at, at + atOnce)) {
            tx.tasks.patch(id, { desiredState: TaskState.REMOVE });
          }
        };
      }
      if (next === undefined) return;
      from = next;
    }
  }

  /**
   * Reconciles the global services' slots on a node. If the node is lost or has returned, also
   * reconciles the slots of its other tasks.
   */
  *#reconcileNode(nodeId: string, isBack: boolean, enqueue: Enqueue): Part {
    const { store } = this.#leading;
    const slots = store.head((view) => this.#slotsOfNode(view, nodeId, isBack));
    for (const [serviceId, ofService] of slots) {
      const service = store.head((view) => view.services.get(serviceId));
      if (service === undefined || awaitsFirstRun(service)) continue;
      yield* this.#slots.reconcileAll(service, ofService, enqueue);
    }
  }

  #slotsOfNode(
    view: View,
    nodeId: string,
    isBack: boolean,
  ): ReadonlyMap<string, ReadonlySet<SlotKey>> {
    const slots = new Map<string, Set<SlotKey>>();
    for (const serviceId of this.#global) slots.set(serviceId, new Set([nodeId]));
    const node = view.nodes.get(nodeId);
    if (!isBack && !isDead(node) && !isLost(node)) return slots;
    for (const row of view.tasks.byNode(nodeId)) {
      if (row.serviceId === '' || this.#global.has(row.serviceId)) continue;
      // Include tasks that are stopping, because another task may be waiting for them.
      if (!isWanted(row) && hasEnded(row)) continue;
      const ofService = slots.get(row.serviceId);
      if (ofService === undefined) slots.set(row.serviceId, new Set([row.slot]));
      else ofService.add(row.slot);
    }
    return slots;
  }
}

/** Whether a task has just prepared, and waits to be allowed to start. */
const hasJustPrepared = (row: TaskRow, old: TaskRow): boolean =>
  row.desiredState === TaskState.READY &&
  row.state === TaskState.READY &&
  old.state < TaskState.READY;

const awaitsStartGate = (row: TaskRow, old: TaskRow): boolean =>
  hasJustPrepared(row, old) &&
  (mountsOf(row.shared().spec).length > 0 ||
    keptVersionsOf(row.shared().spec).length > 0 ||
    // For a Compose service, the image may declare a volume that the spec does not show.
    hasComposeDefaults(row.shared().serviceAnnotations));

/**
 * How long a task ran, by the node's clock, since reports may be late. 0 if it was never seen
 * running.
 */
const ranMsOf = (ended: TaskRow, before: TaskRow): number =>
  before.state === TaskState.RUNNING ? ended.statusAtMs - before.statusAtMs : 0;

/**
 * Whether a node change can require replacing tasks, or starting or stopping those of global
 * services.
 */
function concernsSlots(change: Extract<Change, { readonly kind: 'node' }>): boolean {
  if (change.action !== 'update') return true;
  const { old, object: node } = change;
  return (
    old.status.state !== node.status.state ||
    old.status.message !== node.status.message ||
    old.spec !== node.spec ||
    old.role !== node.role ||
    old.description !== node.description
  );
}
