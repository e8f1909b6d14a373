/**
 * Tracks what the placement thread needs to know and what it has been sent; `sync` sends the
 * difference. A new thread has been sent nothing, so the same code initializes it after a crash.
 *
 * A task is *proposed* from the thread's decision until the store commits or refuses it. Meanwhile
 * it counts as being on its node, regardless of older events.
 */
import { grownInt32, grownUint8, Int32List } from '../../../../shared/kit/columns.ts';
import { Int32Queue } from '../../../../shared/kit/int32-queue.ts';
import type { ToPlacement } from '../../../../shared/lanes/placement.ts';
import type { GenericClaim } from '../../../../shared/model/placement/profile.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { PlacementColumns } from './columns.ts';
import { claimsOf } from '../../../../shared/model/placement/facts.ts';
import { FailedStarts, nodesThatFailed } from './failed-starts.ts';
import { AS, isOnNode, meaning, type As } from './meaning.ts';
import { PlacementNodes } from './nodes.ts';
import type { Draft, TaskModel } from '../mirror/drafts.ts';
import { MirroredTasks, NOBODY } from '../mirror/tasks.ts';
import { NO_PIN, type Pin } from '../volumes/pin.ts';
import { PlacementShapes } from './shapes.ts';
import { type NetworkRules, NO_RULES } from './task-networks.ts';
import { wasInterrupted } from '../../../../shared/model/tasks/task-cause.ts';

/** The thread placed the task, so after a refusal it requeues the task itself. */
const DECIDED = 1;
/** The decision is proposed but not committed. */
const PROPOSED = 2;
const DIRTY = 4;
/**
 * The nodes that the task's volumes or networks allow have changed, so it must be removed from the
 * thread and sent again.
 */
const STALE = 8;

const NOWHERE = -1;

/** A decision to propose to the store. */
export type Proposal = {
  readonly number: number;
  readonly taskId: string;
  /** The task's place in the store. */
  readonly place: number;
  /** The node's number, and its id. */
  readonly node: number;
  readonly nodeId: string;
  /** The generic resources that the task gets. */
  readonly claims: readonly GenericClaim[];
};

type Send = (message: ToPlacement) => void;

export class PlacementMirror {
  readonly nodes = new PlacementNodes();
  readonly shapes = new PlacementShapes();
  readonly #tasks = new MirroredTasks();
  // Wide columns start at different lengths, so that no two double in the same turn.
  #shape = new Int32Array(80);
  #want = new Uint8Array(0);
  #wantNode = new Int32Array(96);
  #sent = new Uint8Array(0);
  #sentNode = new Int32Array(112);
  #flags = new Uint8Array(0);
  /** Tasks that may need syncing, without duplicates. */
  readonly #dirty = new Int32Queue();
  readonly #failed = new Int32List();
  readonly #failedStarts = new FailedStarts();
  #turn = 0;
  /** Whether anything was sent since the last `turn` message. */
  #owesTurn = false;
  #proposed = 0;
  readonly #pinOf: (row: TaskRow) => Pin;
  readonly #rulesOf: (row: TaskRow) => NetworkRules;
  readonly #isLeaving: (row: TaskRow) => boolean;

  /**
   * @param pinOf the nodes that a waiting task's volumes allow
   * @param rulesOf the nodes that its networks allow
   * @param isLeaving whether a task is being replaced
   */
  constructor(
    pinOf: (row: TaskRow) => Pin = () => NO_PIN,
    rulesOf: (row: TaskRow) => NetworkRules = () => NO_RULES,
    isLeaving: (row: TaskRow) => boolean = () => false,
  ) {
    this.#isLeaving = isLeaving;
    this.#rulesOf = rulesOf;
    this.#pinOf = pinOf;
  }

  /** The number of mirrored tasks. */
  get size(): number {
    return this.#tasks.size;
  }

  ids(): readonly string[] {
    return this.#tasks.ids();
  }

  /** The number of unsynced tasks or nodes, whichever is larger. */
  get pending(): number {
    return Math.max(this.#dirty.length, this.nodes.pending);
  }

  /** Whether `sync` has anything to send. */
  get hasNews(): boolean {
    return this.pending > 0 || this.#failed.length > 0 || this.shapes.hasIdle || this.#owesTurn;
  }

  /** Records a created or updated task. */
  task(row: TaskRow): void {
    this.#tasks.adopt(row);
    const as = this.#meaning(row);
    if (as === AS.none) this.#failedStarts.note(row);
    const known = this.#tasks.numberOf(row);
    if (known === NOBODY) {
      if (as !== AS.none) this.#enter(row, as);
      return;
    }
    if (isOnNode(as)) this.#settle(known);
    const isOver =
      as === AS.none && (row.state === TaskState.FAILED || row.state === TaskState.REJECTED);
    if (isOver && this.#sent[known] === AS.held && !wasInterrupted(row)) this.#failed.push(known);
    const node = as === AS.none || as === AS.waiting ? '' : row.nodeId;
    this.#setWant(known, as, node);
  }

  /** Adds drafts, which wait for a node like pending tasks. */
  addDrafts(model: TaskModel, rules: NetworkRules, drafts: readonly Draft[]): void {
    const shape = this.shapes.take(model, NO_PIN, rules, drafts.length);
    for (const draft of drafts) {
      const number = this.#tasks.enterDraft(draft);
      this.#reset(number, shape);
      this.#setWant(number, AS.waiting, '');
    }
  }

  /** Releases a draft's node. @returns false if there is no such draft */
  dropDraft(id: string): boolean {
    const number = this.#tasks.endDraft(id);
    if (number !== NOBODY) this.#forget(number);
    return number !== NOBODY;
  }

  draftAt(number: number): Draft | undefined {
    return this.#tasks.draftAt(number);
  }

  isUnsentDraft(id: string): boolean {
    return this.#sent[this.#tasks.numberOfDraft(id)] === AS.none;
  }

  /** Whether new tasks of the service may have to avoid nodes (PL18). */
  hasFailedStarts(serviceId: string): boolean {
    return this.#failedStarts.has(serviceId);
  }

  /** Called when a task begins or ceases to be leaving. */
  recount(row: TaskRow): void {
    const known = this.#tasks.numberOf(row);
    if (known === NOBODY) return;
    if (isOnNode(this.#want[known])) this.#setWant(known, this.#meaning(row), row.nodeId);
  }

  #meaning(row: TaskRow): As {
    const as = meaning(row);
    return as === AS.held && this.#isLeaving(row) ? AS.leaving : as;
  }

  /** Records a removed task. */
  taskGone(row: TaskRow): void {
    this.#failedStarts.forget(row);
    const known = this.#tasks.numberOf(row);
    if (known !== NOBODY) this.#forget(known);
  }

  #forget(number: number): void {
    this.#settle(number);
    this.#setWant(number, AS.none, '');
  }

  /** Called when the nodes that a waiting task's volumes or networks allow have changed. */
  repin(row: TaskRow): void {
    const known = this.#tasks.numberOf(row);
    if (known === NOBODY) return;
    this.#flags[known] = this.#flag(known) | STALE;
    this.#markDirty(known);
  }

  /**
   * Whether the nodes that the task's volumes or networks allow have changed since the decision.
   */
  isStale({ number }: Proposal): boolean {
    return (this.#flag(number) & STALE) !== 0;
  }

  /** Records a decision of the thread; undefined if the task is no longer waiting. */
  decided(number: number, node: number, claims: readonly GenericClaim[]): Proposal | undefined {
    const sent = this.#sent[number];
    const nodeId = this.nodes.idOf(node);
    if ((sent !== AS.waiting && sent !== AS.confirming) || nodeId === undefined) return undefined;
    this.#sent[number] = AS.held;
    this.#moveSent(number, node);
    this.#flags[number] = this.#flag(number) | DECIDED | PROPOSED;
    this.#proposed++;
    const taskId = this.#tasks.idOf(number);
    return { number, taskId, place: this.#tasks.placeOf(number), node, nodeId, claims };
  }

  /** Records that the store refused a decision. With `isOver`, the task is not placed again. */
  refused({ number, taskId }: Proposal, isOver: boolean): void {
    const isOpen = this.#tasks.idOf(number) === taskId && (this.#flag(number) & PROPOSED) !== 0;
    if (!isOpen) return;
    this.#settle(number);
    const want = this.#want[number];
    if (isOver && (want === AS.waiting || want === AS.confirming)) {
      this.#setWant(number, AS.none, '');
    }
    this.#markDirty(number);
  }

  /** The task's ID, if it is waiting in the thread. */
  waitingId(number: number): string | undefined {
    const sent = this.#sent[number];
    return sent === AS.waiting || sent === AS.confirming ? this.#tasks.idOf(number) : undefined;
  }

  /** Marks everything as unsent, for a new thread. */
  forgetSent(): void {
    this.nodes.forgetSent();
    this.shapes.forgetSent();
    for (const number of this.#tasks.all()) {
      this.#sent[number] = AS.none;
      this.#flags[number] = this.#flag(number) & ~DECIDED;
      this.#markDirty(number);
    }
    this.#failed.clear();
    // The old thread is gone, so its numbers can be reused.
    this.turned(this.#turn + 1);
  }

  /** Called when the thread has acknowledged a turn. */
  turned(turn: number): void {
    this.#tasks.passed(turn);
    this.nodes.passed(turn);
    this.shapes.passed(turn);
  }

  /** The number of uncommitted decisions. */
  get proposed(): number {
    return this.#proposed;
  }

  /**
   * Sends the changes of up to `limit` nodes and `limit` tasks.
   *
   * @param decide whether the thread should make decisions afterwards
   */
  sync(
    view: View,
    {
      nowMs,
      limit,
      decide,
    }: { readonly nowMs: number; readonly limit: number; readonly decide: boolean },
    send: Send,
  ): void {
    const turn = this.#turn + 1;
    const sync = (message: ToPlacement): void => {
      this.#owesTurn = true;
      send(message);
    };
    this.nodes.sync(view, turn, limit, sync);
    const failed = this.#failed.copy();
    this.#failed.clear();
    if (failed.length > 0) sync({ t: 'failed', tasks: failed, atMs: nowMs });
    const columns = new PlacementColumns();
    for (let left = Math.min(limit, this.#dirty.length); left > 0; left--) {
      const number = this.#dirty.shift();
      this.#flags[number] = this.#flag(number) & ~DIRTY;
      this.#syncTask(number, columns, view);
    }
    columns.send(this.shapes, sync);
    this.shapes.retire(view, turn, sync);
    if (!decide || !this.#owesTurn) return;
    this.#owesTurn = false;
    this.#turn = turn;
    send({ t: 'turn', turn });
  }

  /** @returns the task's new number */
  #enter(row: TaskRow, as: As): number {
    const number = this.#tasks.enter(row);
    const pin = as === AS.waiting ? this.#pinOf(row) : NO_PIN;
    this.#reset(number, this.shapes.take(row, pin, this.#rulesOf(row)));
    this.#setWant(number, as, as === AS.waiting ? '' : row.nodeId);
    return number;
  }

  #reset(number: number, shape: number): void {
    this.#grow(number);
    this.#shape[number] = shape;
    this.#want[number] = AS.none;
    this.#wantNode[number] = NOWHERE;
    this.#sent[number] = AS.none;
    this.#sentNode[number] = NOWHERE;
    this.#flags[number] = 0;
  }

  #grow(number: number): void {
    this.#shape = grownInt32(this.#shape, number);
    this.#want = grownUint8(this.#want, number);
    this.#wantNode = grownInt32(this.#wantNode, number);
    this.#sent = grownUint8(this.#sent, number);
    this.#sentNode = grownInt32(this.#sentNode, number);
    this.#flags = grownUint8(this.#flags, number);
  }

  /** Clears PROPOSED: the decision is committed, refused or obsolete. */
  #settle(number: number): void {
    if ((this.#flag(number) & PROPOSED) === 0) return;
    this.#flags[number] = this.#flag(number) & ~PROPOSED;
    this.#proposed--;
  }

  #flag(number: number): number {
    return this.#flags[number] ?? 0;
  }

  #setWant(number: number, as: As, nodeId: string): void {
    const before = this.#wantNode[number] ?? NOWHERE;
    this.#wantNode[number] = this.#takeNode(number, nodeId);
    if (before !== NOWHERE) this.nodes.release(before);
    this.#want[number] = as;
    if (!this.#isSent(number)) this.#markDirty(number);
  }

  /** Takes a reference to the task's node, which is usually the one that the thread chose. */
  #takeNode(number: number, nodeId: string): number {
    if (nodeId === '') return NOWHERE;
    const sent = this.#sentNode[number] ?? NOWHERE;
    if (sent === NOWHERE || this.nodes.idOf(sent) !== nodeId) return this.nodes.take(nodeId);
    this.nodes.hold(sent);
    return sent;
  }

  #moveSent(number: number, node: number): void {
    const before = this.#sentNode[number] ?? NOWHERE;
    this.#sentNode[number] = node;
    if (node !== NOWHERE) this.nodes.hold(node);
    if (before !== NOWHERE) this.nodes.release(before);
  }

  /** Whether the thread is up to date on a task, ignoring uncommitted decisions. */
  #isSent(number: number): boolean {
    const sent = this.#sent[number];
    if (sent === AS.none || sent !== this.#want[number]) return false;
    return sent === AS.waiting || this.#sentNode[number] === this.#wantNode[number];
  }

  #markDirty(number: number): void {
    if ((this.#flag(number) & DIRTY) !== 0) return;
    this.#flags[number] = this.#flag(number) | DIRTY;
    this.#dirty.push(number);
  }

  /** Sends the difference between a task's sent and wanted state. */
  #syncTask(number: number, columns: PlacementColumns, view: View): void {
    // A proposed task is synced once the store has committed or refused the decision.
    if ((this.#flag(number) & PROPOSED) !== 0) return;
    const want = this.#want[number] ?? AS.none;
    if ((this.#flag(number) & STALE) !== 0 && (want === AS.waiting || want === AS.confirming)) {
      if (this.#sent[number] !== AS.none) columns.gone.push(number);
      this.#leave(number, want, { columns, view });
      return;
    }
    if (this.#isSent(number)) return;
    const node = this.#wantNode[number] ?? NOWHERE;
    const sent = this.#sent[number];
    if (sent === AS.none) {
      if (want === AS.none) this.#retire(number);
      else this.#syncNew(number, { want, node }, { columns, view });
      return;
    }
    const isSameNode = node === this.#sentNode[number];
    if (isOnNode(sent) && want === AS.inactive && isSameNode) {
      this.#sent[number] = AS.inactive;
      columns.inactive.push(number);
    } else if (sent === AS.held && want === AS.leaving && isSameNode) {
      this.#sent[number] = AS.leaving;
      columns.leaving.push(number);
    } else if (sent === AS.leaving && want === AS.held && isSameNode) {
      this.#sent[number] = AS.held;
      columns.staying.push(number);
    } else if (this.#isUndone(number, want)) {
      this.#sent[number] = want;
      this.#moveSent(number, want === AS.waiting ? NOWHERE : node);
      this.#flags[number] = this.#flag(number) & ~DECIDED;
      columns.refused.push(number);
    } else {
      columns.gone.push(number);
      this.#leave(number, want, { columns, view });
    }
  }

  /** Whether the task is waiting again because its decision was refused. */
  #isUndone(number: number, want: As): boolean {
    const isDecided = (this.#flag(number) & DECIDED) !== 0 && this.#sent[number] === AS.held;
    return isDecided && (want === AS.waiting || want === AS.confirming);
  }

  /** Retires the task's number. A task that is still relevant is resent under a new one. */
  #leave(number: number, want: As, to: { columns: PlacementColumns; view: View }): void {
    const id = this.#tasks.idOf(number);
    this.#retire(number);
    const row = want === AS.none ? undefined : to.view.tasks.get(id);
    if (row === undefined || meaning(row) === AS.none) return;
    const as = this.#meaning(row);
    const fresh = this.#enter(row, as);
    const node = this.#wantNode[fresh] ?? NOWHERE;
    this.#syncNew(fresh, { want: as, node }, to);
  }

  #syncNew(
    number: number,
    { want, node }: { readonly want: As; readonly node: number },
    { columns, view }: { readonly columns: PlacementColumns; readonly view: View },
  ): void {
    const shape = this.#shape[number] ?? 0;
    this.shapes.need(shape);
    this.#sent[number] = want;
    this.#moveSent(number, node);
    if (want === AS.waiting) {
      columns.place(number, shape);
      if (this.#failedStarts.has(this.shapes.serviceIdOf(shape)))
        columns.avoid(number, this.#avoidedBy(number, view));
      return;
    }
    if (want === AS.confirming) {
      columns.confirm(number, shape, node);
      return;
    }
    columns.held(number, shape, node, want !== AS.inactive);
    if (want === AS.leaving) columns.leaving.push(number);
    if (!this.shapes.hasGeneric(shape)) return;
    const task = view.tasks.get(this.#tasks.idOf(number))?.toTask();
    const claims = claimsOf(task?.assignedGenericResources ?? []);
    if (claims.length > 0) columns.claims({ task: number, claims });
  }

  #avoidedBy(number: number, view: View): number[] {
    const dataNode = this.shapes.dataNodeOf(this.#shape[number] ?? 0);
    return nodesThatFailed(view, this.#tasks.idOf(number))
      .filter((id) => id !== dataNode)
      .flatMap((id) => this.nodes.numberOf(id) ?? []);
  }

  #retire(number: number): void {
    this.#sent[number] = AS.none;
    this.#want[number] = AS.none;
    this.shapes.release(this.#shape[number] ?? 0);
    this.#moveSent(number, NOWHERE);
    const wantNode = this.#wantNode[number] ?? NOWHERE;
    if (wantNode !== NOWHERE) this.nodes.release(wantNode);
    this.#wantNode[number] = NOWHERE;
    this.#tasks.leave(number, this.#turn + 1);
  }
}
