/**
 * Stores tasks as rows.
 *
 * A write creates a new row in the overlay. On commit it swaps contents with the committed row,
 * which thus keeps its place and list links. The new row holds the old content for listeners until
 * `settle`. No row is in both sets.
 */
import assert from 'node:assert/strict';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import type { Init, Writer } from '../../../../shared/wire/runtime.ts';
import { peekId } from '../entry-codec.ts';
import { refusal } from '../refusals.ts';
import type { TaskStorage, TaskSnapshot, TaskUsage } from '../task-storage.ts';
import type { NewTask, TaskChange, TaskPatch } from '../transaction.ts';
import type { TaskShared, TaskTable } from '../view.ts';
import { nextVersion, type Action, type PendingWrite, type WriteContext } from '../writes.ts';
import { bodyTemplate } from './own-parts.ts';
import { OverlayRows } from './overlay-rows.ts';
import { type Pending, PendingRows } from './pending-rows.ts';
import { RowContents } from './row-contents.ts';
import { bytesMaxOf, rowBytes, writeRow } from './row-encoding.ts';
import { FLOAT, PLACE, WORD } from './row-pages.ts';
import { RowIds } from './row-ids.ts';
import { RowSet } from './row-set.ts';
import { RowSnapshot } from './row-snapshot.ts';
import {
  committedRow,
  CommittedRows,
  headRow,
  HeadRows,
  pendingOf,
  type RowState,
} from './row-tables.ts';
import { takeApart, type TaskParts } from './task-parts.ts';
import { Row } from './task-row.ts';

export class TaskRows implements TaskStorage {
  readonly committed: TaskTable;
  readonly head: TaskTable;
  readonly #contents: RowContents;
  readonly #committed: RowSet;
  readonly #overlay: OverlayRows;
  readonly #committedIds: RowIds;
  readonly #pending = new PendingRows();
  readonly #state: RowState;
  readonly #snapshot: RowSnapshot;
  readonly #commits: Commits;
  /** Loose rows that the listeners of applied changes may still read. */
  #applied: number[] = [];
  /**
   * Handles to committed rows, for the listeners of the current commit. A second change of a task
   * in the same entry moves the content that the first change's handle refers to.
   */
  readonly #windows = new Map<number, Row>();

  /** `freeze` sees every decoded shared part; tests freeze there. */
  constructor(freeze: (shared: TaskShared) => TaskShared = (shared) => shared) {
    this.#contents = new RowContents(freeze);
    const { rows } = this.#contents;
    this.#committed = new RowSet(rows, PLACE.committed);
    this.#committedIds = new RowIds(rows);
    this.#overlay = new OverlayRows(rows);
    this.#snapshot = new RowSnapshot(this.#contents);
    this.#state = {
      contents: this.#contents,
      committed: this.#committed,
      overlay: this.#overlay,
      committedIds: this.#committedIds,
      pending: this.#pending,
    };
    this.committed = new CommittedRows(this.#state);
    this.head = new HeadRows(this.#state);
    this.#commits = {
      contents: this.#contents,
      create: (row) => this.#commitCreate(row),
      update: (row, place) => this.#commitUpdate(row, place),
      remove: (row, place) => this.#commitRemove(row, place),
      restore: (row, base, before) => void this.#setPending(rows.id(row), base, before),
    };
  }

  usage(): TaskUsage {
    const { rows, slab, services, nodes, texts, parts } = this.#contents;
    return {
      rows: rows.live,
      values: slab.size,
      services: services.size,
      nodes: nodes.size,
      texts: texts.size,
      sharedParts: parts.size,
      allocatedBytes: rows.allocatedBytes + slab.allocatedBytes,
    };
  }

  create(task: Task, context: WriteContext): void {
    assert(task.id !== '', 'a task has no ID');
    const base = this.#committedIds.get(task.id);
    if (headRow(this.#state, task.id, base) !== 0) throw refusal('EXISTS');
    const row = this.#contents.fromTask(task);
    this.#contents.setCreated(row, context.now);
    this.#write('create', row, base, context);
  }

  createMany(template: Init<Task>, tasks: readonly NewTask[], context: WriteContext): void {
    const ids = new Set<string>();
    const bases = tasks.map(({ id }) => {
      const base = this.#committedIds.get(id);
      if (headRow(this.#state, id, base) !== 0 || ids.has(id)) throw refusal('EXISTS');
      ids.add(id);
      return base;
    });
    const whole = Task.create(template);
    const bodyOf = bodyTemplate(whole);
    const model = this.#contents.fromTask(whole);
    this.#contents.setCreated(model, context.now);
    for (const [index, { id, slot, nodeId, name, addresses }] of tasks.entries()) {
      const row = this.#contents.copyAs(model, { id, slot, nodeId, body: bodyOf(name, addresses) });
      this.#write('create', row, bases[index]!, context);
    }
    this.#contents.free(model);
  }

  patch(id: string, patch: TaskPatch, context: WriteContext, place?: number): void {
    const base = committedRow(this.#state, id, place);
    const stored = headRow(this.#state, id, base);
    if (stored === 0) throw refusal('NOT_EXIST');
    const row = this.#contents.copy(stored);
    this.#contents.patch(row, patch);
    this.#write('update', row, base, context);
  }

  update(task: Task, context: WriteContext): void {
    const base = this.#committedIds.get(task.id);
    const stored = headRow(this.#state, task.id, base);
    if (stored === 0) throw refusal('NOT_EXIST');
    if (this.#contents.rows.getFloat(stored, FLOAT.version) !== task.meta.version.index) {
      throw refusal('OUT_OF_SEQUENCE');
    }
    const row = this.#contents.fromTask(task);
    this.#contents.setCreated(row, this.#contents.created(stored));
    this.#write('update', row, base, context);
  }

  remove(id: string, context: WriteContext): void {
    const base = this.#committedIds.get(id);
    const stored = headRow(this.#state, id, base);
    if (stored === 0) throw refusal('NOT_EXIST');
    const row = this.#contents.copy(stored);
    const before = this.#setPending(id, base, -row);
    context.add(new RowWrite(this.#commits, { action: 'remove', row, base, before }));
  }

  apply(action: Action, bytes: Uint8Array): TaskChange | undefined {
    const isIdle = this.#pending.size + this.#committed.shadowedSize === 0;
    assert(isIdle, 'received a remote change while local changes were in flight');
    if (action === 'remove') return this.#applyRemoval(this.#committedIds.get(peekId(bytes)));
    const parts = takeApart(bytes);
    return this.#applyParts(this.#committedIds.get(parts.id), parts);
  }

  load(bytes: Uint8Array): void {
    this.apply('create', bytes);
    this.settle(); // there are no listeners
  }

  *changesSince(former: TaskRows): Generator<TaskChange | undefined, void> {
    for (const row of this.#contents.rows.inPlace(PLACE.committed)) {
      const object = new Row(this.#contents, row);
      const known = former.#committedIds.get(object.id);
      if (known === 0) yield { kind: 'task', action: 'create', object };
      else if (this.#isSame(row, former, known)) yield undefined;
      else yield { kind: 'task', action: 'update', object, old: new Row(former.#contents, known) };
    }
    for (const row of former.#contents.rows.inPlace(PLACE.committed)) {
      const object = new Row(former.#contents, row);
      const isGone = this.#committedIds.get(object.id) === 0;
      yield isGone ? { kind: 'task', action: 'remove', object } : undefined;
    }
  }

  settle(): void {
    this.#windows.clear();
    for (const row of this.#applied) this.#contents.free(row);
    this.#applied = [];
  }

  dropOverlay(): void {
    const { rows } = this.#contents;
    for (const [id] of this.#pending) this.#setPending(id, 0, 0);
    for (const row of rows.inPlace(PLACE.committed)) {
      if (this.#committed.shadowedSize === 0) break;
      if (rows.get(row, WORD.pending) !== 0) this.#setPending(rows.id(row), row, 0);
    }
  }

  snapshot(): TaskSnapshot {
    return this.#snapshot.begin();
  }

  #isSame(row: number, former: TaskRows, known: number): boolean {
    return Buffer.compare(rowBytes(this.#contents, row), rowBytes(former.#contents, known)) === 0;
  }

  #applyParts(known: number, parts: TaskParts): TaskChange {
    const row = this.#contents.fromParts(parts);
    if (known === 0) {
      this.#addCommitted(row);
      return { kind: 'task', action: 'create', object: this.#windowOf(row) };
    }
    this.#applied.push(row);
    return this.#exchangeCommitted(known, row);
  }

  #applyRemoval(known: number): TaskChange | undefined {
    if (known === 0) return undefined;
    this.#removeCommitted(known);
    this.#applied.push(known);
    return { kind: 'task', action: 'remove', object: this.#windowOf(known) };
  }

  /** A handle for listeners. After a task's last change it need not be tracked. */
  #windowOf(row: number, isLast = false): Row {
    const window = new Row(this.#contents, row);
    if (!isLast) this.#windows.set(row, window);
    return window;
  }

  /** Puts a new version on the head. `base` is the task's committed row, or 0. */
  #write(action: Action, row: number, base: number, context: WriteContext): void {
    const version =
      action === 'create'
        ? context.version
        : nextVersion(context, this.#contents.rows.getFloat(row, FLOAT.version));
    this.#contents.setVersion(row, version, context.now);
    const before = this.#setPending(this.#contents.rows.id(row), base, row);
    context.add(new RowWrite(this.#commits, { action, row, base, before }));
  }

  /** Replaces a task's latest pending write, and returns the previous one. */
  #setPending(id: string, base: number, next: Pending): Pending {
    const last = pendingOf(this.#state, id, base);
    if (last > 0) this.#overlay.remove(last);
    if (next > 0) this.#overlay.add(next);
    if (base !== 0) this.#committed.setPending(base, next);
    else if (next === 0) this.#pending.delete(id);
    else this.#pending.set(id, next);
    return last;
  }

  /** Removes a committing write from the head. Returns the task's later write, if it has one. */
  #leaveHead(id: string, base: number, write: Pending): Pending {
    const latest = pendingOf(this.#state, id, base);
    if (latest === 0) assert.fail(`cannot commit a write of ${id}: it is not pending`);
    if (latest !== write) return latest;
    this.#setPending(id, base, 0);
    return 0;
  }

  #commitCreate(row: number): TaskChange {
    const id = this.#contents.rows.id(row);
    const later = this.#leaveHead(id, 0, row);
    this.#addCommitted(row);
    if (later !== 0) {
      this.#pending.delete(id);
      this.#committed.setPending(row, later);
    }
    return { kind: 'task', action: 'create', object: this.#windowOf(row, later === 0) };
  }

  #commitUpdate(row: number, place: number): TaskChange {
    const id = this.#contents.rows.id(row);
    const base = committedRow(this.#state, id, place);
    if (base === 0) assert.fail(`cannot commit an update of ${id}: it does not exist`);
    return this.#exchangeCommitted(base, row, this.#leaveHead(id, base, row) === 0);
  }

  #commitRemove(row: number, place: number): TaskChange {
    const id = this.#contents.rows.id(row);
    const base = committedRow(this.#state, id, place);
    if (base === 0) assert.fail(`cannot commit a removal of ${id}: it does not exist`);
    const later = this.#leaveHead(id, base, -row);
    this.#removeCommitted(base);
    if (later !== 0) this.#pending.set(id, later);
    return { kind: 'task', action: 'remove', object: this.#windowOf(base, later === 0) };
  }

  #addCommitted(row: number): void {
    this.#snapshot.skip(row);
    this.#committed.add(row);
    this.#committedIds.add(row);
  }

  /** Swaps contents, so that the committed row has the new one and the loose row the old. */
  #exchangeCommitted(known: number, row: number, isLast = false): TaskChange {
    this.#snapshot.save(known);
    this.#committed.exchange(known, row);
    if (this.#windows.size > 0) this.#windows.get(known)?.follow(row);
    const old = new Row(this.#contents, row);
    return { kind: 'task', action: 'update', object: this.#windowOf(known, isLast), old };
  }

  #removeCommitted(known: number): void {
    this.#snapshot.save(known);
    this.#committed.setPending(known, 0);
    this.#committed.remove(known);
    this.#committedIds.remove(known);
  }
}

/** The table operations that a write needs. */
type Commits = {
  readonly contents: RowContents;
  readonly create: (row: number) => TaskChange;
  /** `place` is only a hint: earlier writes may have created or removed the task since. */
  readonly update: (row: number, place: number) => TaskChange;
  readonly remove: (row: number, place: number) => TaskChange;
  /** Undoes a pending write, making `before` pending again. */
  readonly restore: (row: number, base: number, before: Pending) => void;
};

type Made = {
  readonly action: Action;
  /** The new version; for a removal a copy of the last. */
  readonly row: number;
  /** The task's committed row when the write was made, or 0. */
  readonly base: number;
  readonly before: Pending;
};

/** One write of one task. */
class RowWrite implements PendingWrite {
  readonly kind = 'task';
  readonly action: Action;
  readonly bytesMax: number;
  readonly #table: Commits;
  readonly #row: number;
  readonly #base: number;
  readonly #before: Pending;
  /** The committed row that this write has removed. */
  #removed = 0;

  constructor(table: Commits, made: Made) {
    this.#table = table;
    this.action = made.action;
    this.#row = made.row;
    this.#base = made.base;
    this.#before = made.before;
    this.bytesMax = bytesMaxOf(table.contents, made.row);
  }

  encode(writer: Writer): void {
    writeRow(writer, this.#table.contents, this.#row);
  }

  undo(): void {
    this.#table.restore(this.#row, this.#base, this.#before);
    this.drop();
  }

  commit(): TaskChange {
    if (this.action === 'create') return this.#table.create(this.#row);
    if (this.action === 'update') return this.#table.update(this.#row, this.#base);
    const change = this.#table.remove(this.#row, this.#base);
    this.#removed = change.object.place;
    return change;
  }

  settle(): void {
    if (this.action !== 'create') this.drop();
    if (this.#removed !== 0) this.#table.contents.free(this.#removed);
  }

  drop(): void {
    this.#table.contents.free(this.#row);
  }
}
