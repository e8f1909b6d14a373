/**
 * Stores tasks as rows.
 *
 * A write creates a new row in the overlay. On commit it swaps contents with the committed row,
 * which thus keeps its place and list links. The new row holds the old content for listeners until
 * `settle`. No row is in both sets.
 */
import assert from 'node:assert/strict';
import { Task } from '../../../shared/wire/gen/objects.ts';
import type { Init, Writer } from '../../../shared/wire/runtime.ts';
import { peekId } from '../entry-codec.ts';
import { refusal } from '../refusals.ts';
import type { TaskStorage, TaskSnapshot, TaskUsage } from '../task-storage.ts';
import type { NewTask, TaskChange, TaskPatch } from '../transaction.ts';
import type { TaskShared, TaskTable } from '../view.ts';
import { nextVersion, type Action, type PendingWrite, type WriteContext } from '../writes.ts';
import { bodyTemplate } from './own-parts.ts';
import { OverlayRows } from './overlay-rows.ts';
import { type PendingRow, PendingRows } from './pending-rows.ts';
import { RowContents } from './row-contents.ts';
import { FLOAT, PLACE, WORD } from './row-pages.ts';
import { RowIds } from './row-ids.ts';
import { RowSet } from './row-set.ts';
import { RowSnapshot } from './row-snapshot.ts';
import { committedRow, CommittedRows, HeadRows, pendingRow, type RowState } from './row-tables.ts';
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
      create: (row, pending) => this.#commitCreate(row, pending),
      update: (row, pending) => this.#commitUpdate(row, pending),
      remove: (row, pending) => this.#commitRemove(row, pending),
      restore: (id, pending, before) => this.#setPending(id, pending, before),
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
    const before = this.#pending.get(task.id);
    if (this.#headRow(task.id, before) !== 0) throw refusal('EXISTS');
    const row = this.#contents.fromTask(task);
    this.#contents.setCreated(row, context.now);
    this.#write(row, { action: 'create', before, base: before?.base ?? 0 }, context);
  }

  createMany(template: Init<Task>, tasks: readonly NewTask[], context: WriteContext): void {
    const ids = new Set<string>();
    for (const { id } of tasks) {
      if (this.#headRow(id, this.#pending.get(id)) !== 0 || ids.has(id)) throw refusal('EXISTS');
      ids.add(id);
    }
    const whole = Task.create(template);
    const bodyOf = bodyTemplate(whole);
    const model = this.#contents.fromTask(whole);
    this.#contents.setCreated(model, context.now);
    for (const { id, slot, nodeId, name } of tasks) {
      const row = this.#contents.copyAs(model, { id, slot, nodeId, body: bodyOf(name) });
      const before = this.#pending.get(id);
      this.#write(row, { action: 'create', before, base: before?.base ?? 0 }, context);
    }
    this.#contents.free(model);
  }

  patch(id: string, patch: TaskPatch, context: WriteContext, place?: number): void {
    const committed = committedRow(this.#state, id, place);
    const before = pendingRow(this.#state, id, committed);
    const stored = before?.row ?? committed;
    if (stored === 0) throw refusal('NOT_EXIST');
    const row = this.#contents.copy(stored);
    this.#contents.patch(row, patch);
    this.#write(row, { action: 'update', before, base: before?.base ?? stored }, context);
  }

  update(task: Task, context: WriteContext): void {
    const before = this.#pending.get(task.id);
    const stored = this.#headRow(task.id, before);
    if (stored === 0) throw refusal('NOT_EXIST');
    if (this.#contents.rows.getFloat(stored, FLOAT.version) !== task.meta.version.index) {
      throw refusal('OUT_OF_SEQUENCE');
    }
    const row = this.#contents.fromTask(task);
    this.#contents.setCreated(row, this.#contents.created(stored));
    this.#write(row, { action: 'update', before, base: before?.base ?? stored }, context);
  }

  remove(id: string, context: WriteContext): void {
    const before = this.#pending.get(id);
    const stored = this.#headRow(id, before);
    if (stored === 0) throw refusal('NOT_EXIST');
    const row = this.#contents.copy(stored);
    const pending = { row: 0, base: before?.base ?? stored };
    this.#setPending(id, pending, before);
    context.add(new RowWrite(this.#commits, { action: 'remove', row, pending, before }));
  }

  apply(action: Action, bytes: Uint8Array): TaskChange | undefined {
    assert(this.#pending.size === 0, 'received a remote change while local changes were in flight');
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
    for (const [id, pending] of this.#pending) this.#setPending(id, undefined, pending);
  }

  snapshot(): TaskSnapshot {
    return this.#snapshot.begin();
  }

  #isSame(row: number, former: TaskRows, known: number): boolean {
    return Buffer.compare(this.#contents.bytes(row), former.#contents.bytes(known)) === 0;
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

  /** The head's row for an ID, given its pending write; 0 for none. */
  #headRow(id: string, pending: PendingRow | undefined): number {
    return pending === undefined ? this.#committedIds.get(id) : pending.row;
  }

  /** Puts a new version on the head. */
  #write(
    row: number,
    { action, before, base }: { action: Action; before: PendingRow | undefined; base: number },
    context: WriteContext,
  ): void {
    const version =
      action === 'create'
        ? context.version
        : nextVersion(context, this.#contents.rows.getFloat(row, FLOAT.version));
    this.#contents.setVersion(row, version, context.now);
    const pending = { row, base };
    this.#setPending(this.#contents.rows.id(row), pending, before);
    context.add(new RowWrite(this.#commits, { action, row, pending, before }));
  }

  /** Replaces an ID's pending write, `last`, with `next`. */
  #setPending(id: string, next: PendingRow | undefined, last: PendingRow | undefined): void {
    if (last !== undefined && last.row !== 0) this.#overlay.remove(last.row);
    if (next === undefined) {
      this.#pending.delete(id);
      if (last !== undefined && last.base !== 0) this.#committed.shadow(last.base, -1);
      return;
    }
    this.#pending.set(id, next);
    if (last === undefined && next.base !== 0) this.#committed.shadow(next.base, 1);
    if (next.row !== 0) this.#overlay.add(next.row);
  }

  /**
   * Removes a committing write from the overlay, unless the task has a later one. Returns the
   * task's latest pending write.
   */
  #leaveHead(id: string, pending: PendingRow): PendingRow {
    const latest = this.#pending.get(id);
    if (latest === undefined) assert.fail(`cannot commit a write of ${id}: it is not pending`);
    if (latest === pending) this.#setPending(id, undefined, pending);
    return latest;
  }

  #commitCreate(row: number, pending: PendingRow): TaskChange {
    const latest = this.#leaveHead(this.#contents.rows.id(row), pending);
    assert(latest.base === 0, 'cannot commit a create: the task already exists');
    this.#addCommitted(row);
    const isLast = latest === pending;
    if (!isLast) {
      latest.base = row;
      this.#committed.shadow(row, 1);
    }
    return { kind: 'task', action: 'create', object: this.#windowOf(row, isLast) };
  }

  #commitUpdate(row: number, pending: PendingRow): TaskChange {
    const latest = this.#leaveHead(this.#contents.rows.id(row), pending);
    assert(latest.base !== 0, 'cannot commit an update: the task does not exist');
    return this.#exchangeCommitted(latest.base, row, latest === pending);
  }

  #commitRemove(row: number, pending: PendingRow): { change: TaskChange; row: number } {
    const latest = this.#leaveHead(this.#contents.rows.id(row), pending);
    const { base } = latest;
    assert(base !== 0, 'cannot commit a removal: the task does not exist');
    this.#removeCommitted(base);
    latest.base = 0;
    const object = this.#windowOf(base, latest === pending);
    return { change: { kind: 'task', action: 'remove', object }, row: base };
  }

  #addCommitted(row: number): void {
    this.#snapshot.skip(row);
    this.#committed.add(row);
    this.#committedIds.add(row);
  }

  /** Swaps contents, so that the committed row has the new one and the loose row the old. */
  #exchangeCommitted(known: number, row: number, isLast = false): TaskChange {
    this.#snapshot.save(known);
    const shadowed = this.#contents.rows.get(known, WORD.shadowed) === 1;
    if (shadowed) this.#committed.shadow(known, -1);
    this.#committed.exchange(known, row);
    if (shadowed) this.#committed.shadow(known, 1);
    if (this.#windows.size > 0) this.#windows.get(known)?.follow(row);
    const old = new Row(this.#contents, row);
    return { kind: 'task', action: 'update', object: this.#windowOf(known, isLast), old };
  }

  #removeCommitted(known: number): void {
    this.#snapshot.save(known);
    if (this.#contents.rows.get(known, WORD.shadowed) === 1) this.#committed.shadow(known, -1);
    this.#committed.remove(known);
    this.#committedIds.remove(known);
  }
}

/** The table operations that a write needs. */
type Commits = {
  readonly contents: RowContents;
  readonly create: (row: number, pending: PendingRow) => TaskChange;
  readonly update: (row: number, pending: PendingRow) => TaskChange;
  readonly remove: (row: number, pending: PendingRow) => { change: TaskChange; row: number };
  /** Undoes a pending write, making `before` pending again. */
  readonly restore: (id: string, before: PendingRow | undefined, pending: PendingRow) => void;
};

type Made = {
  readonly action: Action;
  /** The new version; for a removal a copy of the last. */
  readonly row: number;
  readonly pending: PendingRow;
  readonly before: PendingRow | undefined;
};

/** One write of one task. */
class RowWrite implements PendingWrite {
  readonly kind = 'task';
  readonly action: Action;
  readonly bytesMax: number;
  readonly #table: Commits;
  readonly #row: number;
  readonly #pending: PendingRow;
  readonly #before: PendingRow | undefined;
  /** The committed row that this write has removed. */
  #removed = 0;

  constructor(table: Commits, made: Made) {
    this.#table = table;
    this.action = made.action;
    this.#row = made.row;
    this.#pending = made.pending;
    this.#before = made.before;
    this.bytesMax = table.contents.bytesMax(made.row);
  }

  encode(writer: Writer): void {
    this.#table.contents.encode(writer, this.#row);
  }

  undo(): void {
    const { contents } = this.#table;
    this.#table.restore(contents.rows.id(this.#row), this.#before, this.#pending);
    contents.free(this.#row);
  }

  commit(): TaskChange {
    if (this.action === 'create') return this.#table.create(this.#row, this.#pending);
    if (this.action === 'update') return this.#table.update(this.#row, this.#pending);
    const { change, row } = this.#table.remove(this.#row, this.#pending);
    this.#removed = row;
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
