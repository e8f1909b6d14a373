/** Deletes removed tasks once they have ended, and task history beyond the retention limit. */
import { writesSharableData } from '../../../../shared/model/data/data.ts';
import { localVolumesOf } from '../../../../shared/model/data/volumes.ts';
import { isDead } from '../../../../shared/model/states.ts';
import { isStopped } from '../../../../shared/model/stopped.ts';
import type { Cluster, Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change, TaskChange } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Enqueue,
} from '../../../cluster/store/controller.ts';
import { mayKeepVolumes, volumeHolderIn } from '../volumes/anonymous.ts';
import { hasStarted } from '../volumes/evidence.ts';
import { fileHoldersIn } from '../volumes/restarts.ts';
import { newestFirst } from '../services/core/tasks.ts';
import { isGlobal } from '../services/core/rules.ts';
import { slotOf } from '../services/core/survey.ts';
import { type Part, eachTask, rowsOf } from '../rows.ts';
import { isHistory, isRemovable, isUnprepared, surplus } from './core/retention.ts';

/** Batching delay, which also lets watchers see how a task ended. */
const GATHER_MS = 250;
/** A larger backlog is processed without the delay. */
const GATHERED_MAX = 1000;
/** Deletions in one write. */
const DELETED_AT_ONCE = 100;
/** Slots read before yielding. */
const SLOTS_AT_ONCE = 200;
/** Default number of tasks kept per slot. */
const LIMIT = 5;

/** Keys for the pending batch and for all slots. Any other key is a service ID. */
const GATHERED = 'gathered';
const ALL = 'all';

type SlotOfTask = Pick<TaskRow, 'serviceId' | 'slot' | 'nodeId'>;

export class History implements Controller {
  readonly name = 'history';
  readonly #leading: Leading;
  /** IDs of tasks that may be deletable. */
  readonly #tasks = new Set<string>();
  /** Slots that may exceed the limit. */
  readonly #slots = new Map<string, SlotOfTask>();
  #sinceMs = 0;
  /**
   * Whether the limit is so low that an attempt is kept beyond it. Only then does a task becoming
   * prepared free history.
   */
  #isShort = false;

  constructor(leading: Leading) {
    this.#leading = leading;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    const before = this.#tasks.size + this.#slots.size;
    for (const change of changes) {
      if (change.kind === 'task') this.#onTask(change);
      else if (change.kind === 'node') {
        if (change.action === 'remove' || isDead(change.object)) this.#onLost(change.object.id);
      } else if (change.kind === 'cluster') {
        this.#isShort = limitOf(change.object) < 2;
        if (change.action === 'update' && limitOf(change.old) !== limitOf(change.object))
          enqueue(ALL);
      } else if (change.kind === 'service' && change.action === 'update') {
        if (attemptsOf(change.old) !== attemptsOf(change.object)) enqueue(change.object.id);
        if (isStopped(change.old.spec)) this.#recheckRemoved(change.object.id);
      } else if (change.kind === 'service' && change.action === 'remove') {
        if (isStopped(change.object.spec)) this.#recheckRemoved(change.object.id);
      }
    }
    if (this.#tasks.size + this.#slots.size === before) return;
    if (before === 0) this.#sinceMs = this.#leading.env.nowMs();
    enqueue(GATHERED);
  }

  #onTask(change: TaskChange): void {
    const row = change.object;
    if (change.action === 'remove') return;
    const isNew = change.action === 'create';
    const mayGo =
      row.desiredState === TaskState.REMOVE ||
      (row.state === TaskState.ORPHANED && row.serviceId === '');
    if (mayGo) {
      // A running task is checked again when it ends or its node is lost.
      if (this.#leading.store.view((view) => mayDelete(view, row))) this.#tasks.add(row.id);
    } else if (isNew ? this.#hasOthers(row) : this.#freesHistory(row, change.old)) {
      this.#noteSlot(row);
    }
  }

  /**
   * Whether a new task may put its slot over the limit; most slots have no history. Reads the
   * committed view, because reading the head would index all proposed tasks. Those are handled when
   * they commit.
   */
  #hasOthers({ serviceId, slot }: TaskRow): boolean {
    if (slot === 0) return serviceId !== '';
    return this.#leading.store.view((view) => view.tasks.bySlot(serviceId, slot).length > 1);
  }

  /** Whether the task has become history, or no longer needs a predecessor to be kept. */
  #freesHistory(row: TaskRow, old: TaskRow): boolean {
    if (isHistory(row) && !isHistory(old)) return true;
    if (old.desiredState === TaskState.READY && row.desiredState > TaskState.READY) return true;
    if (!this.#isShort) return false;
    const isStart = old.state < row.state && row.state >= TaskState.STARTING;
    return (isStart || (isUnprepared(old) && !isUnprepared(row))) && this.#hasOthers(row);
  }

  #noteSlot({ serviceId, slot, nodeId }: SlotOfTask): void {
    this.#slots.set(`${serviceId}.${slot === 0 ? nodeId : slot}`, { serviceId, slot, nodeId });
  }

  /** A lost node will not report how its tasks end. */
  #onLost(nodeId: string): void {
    this.#leading.store.head((view) => {
      for (const row of view.tasks.byNode(nodeId)) {
        if (row.desiredState === TaskState.REMOVE) this.#tasks.add(row.id);
      }
    });
  }

  /** The tasks that were kept for a stopped service may no longer be needed. */
  #recheckRemoved(serviceId: string): void {
    this.#leading.store.head((view) => {
      for (const row of view.tasks.byService(serviceId)) {
        if (row.desiredState === TaskState.REMOVE) this.#tasks.add(row.id);
      }
    });
  }

  *reconcile(key: string): Reconciliation {
    if (key === ALL) {
      yield* this.#noteAll();
    } else if (key === GATHERED) {
      const atMs = this.#sinceMs + GATHER_MS;
      const isFull = this.#tasks.size + this.#slots.size > GATHERED_MAX;
      if (!isFull && this.#leading.env.nowMs() < atMs) return atMs;
    } else {
      yield* this.#noteService(key);
    }
    yield* this.#deleteRemoved();
    yield* this.#trim();
    return undefined;
  }

  *#noteAll(): Part {
    const { store } = this.#leading;
    for (const beginning of store.head((view) => view.tasks.idBeginnings())) {
      store.head((view) => {
        for (const row of view.tasks.byIdPrefix(beginning)) if (isHistory(row)) this.#noteSlot(row);
      });
      yield undefined;
    }
  }

  *#noteService(id: string): Part {
    const service = this.#leading.store.head((view) => view.services.get(id));
    if (service === undefined) return;
    yield* eachTask(this.#leading, service, (row) => {
      if (isHistory(row)) this.#noteSlot(row);
    });
  }

  *#deleteRemoved(): Part {
    const { store } = this.#leading;
    while (this.#tasks.size > 0) {
      const ids = [...Iterator.from(this.#tasks).take(DELETED_AT_ONCE)];
      const doomed = store.head((view) => ids.filter((id) => mayDelete(view, view.tasks.get(id))));
      yield (tx) => {
        for (const id of doomed) tx.tasks.remove(id);
        for (const id of ids) this.#tasks.delete(id);
      };
    }
  }

  *#trim(): Part {
    const { store } = this.#leading;
    while (this.#slots.size > 0) {
      const slots = [...Iterator.from(this.#slots).take(SLOTS_AT_ONCE)];
      // A job's first slot may appear twice: with and without its node.
      const doomed = new Set<string>();
      let done = 0;
      store.head((view) => {
        const [cluster] = view.clusters.all();
        for (const [, slot] of slots) {
          const ids = surplusOf(view, slot, limitOf(cluster)).filter((id) => !doomed.has(id));
          const room = DELETED_AT_ONCE - doomed.size;
          for (const id of ids.slice(0, room)) doomed.add(id);
          if (ids.length > room) return;
          done += 1;
        }
      });
      yield (tx) => {
        for (const id of doomed) tx.tasks.remove(id);
        for (const [slot] of slots.slice(0, done)) this.#slots.delete(slot);
      };
    }
  }
}

const limitOf = (cluster: Cluster | undefined): number =>
  cluster?.spec.orchestration.taskHistoryRetentionLimit ?? LIMIT;

const attemptsOf = (service: Service): number => service.spec.task.restart?.maxAttempts ?? 0;

function mayDelete(view: View, row: TaskRow | undefined): boolean {
  if (row === undefined) return false;
  const node = view.nodes.get(row.nodeId);
  // The next writer of its data waits for this task to end, which a down node may still report.
  const isBeyondReach =
    node === undefined || (isDead(node) && !writesSharableData(row.shared().spec));
  return isRemovable(row, isBeyondReach) && (node === undefined || !holdsVolumes(view, row));
}

/** Whether it is the last task of a stopped service's slot, whose container keeps `docker volume prune` from its volumes (HIST3). */
function holdsVolumes(view: View, row: TaskRow): boolean {
  const service = view.services.get(row.serviceId);
  if (service === undefined || !isStopped(service.spec)) return false;
  if (localVolumesOf(row.shared().spec).length === 0 && !mayKeepVolumes(view, service))
    return false;
  const rows = rowsOf(view, service.id, slotOf(row, { isGlobal: isGlobal(service) }));
  return newestFirst(rows).find(hasStarted)?.id === row.id;
}

function surplusOf(view: View, place: SlotOfTask, clusterLimit: number): readonly string[] {
  const service = view.services.get(place.serviceId);
  // The tasks of a removed service are deleted anyway.
  if (service === undefined) return [];
  const slot = slotOf(place, { isGlobal: isGlobal(service) });
  const rows = rowsOf(view, service.id, slot);
  const holders = [volumeHolderIn(view, service, rows), ...fileHoldersIn(service, rows)];
  return surplus(rows, clusterLimit, attemptsOf(service), ...holders);
}
