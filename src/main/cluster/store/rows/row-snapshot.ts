/**
 * A point-in-time snapshot of the committed tasks, read in slices while writes continue.
 *
 * A cursor scans the rows in order. A row ahead of the cursor is copied before it changes, and the
 * copy is emitted in a later slice. A newly created row is marked, so that the cursor skips it.
 */
import assert from 'node:assert/strict';
import { Writer } from '../../../../shared/wire/runtime.ts';
import { WIRE_FIELDS } from '../schema.ts';
import type { TaskSnapshot } from '../task-storage.ts';
import type { RowContents } from './row-contents.ts';
import { writeRow } from './row-encoding.ts';
import { PLACE, WORD } from './row-pages.ts';

/** Maximum rows per slice, which take about 2 ms to encode. */
const SLICE_ROWS = 1024;
const TASK_TAG = WIRE_FIELDS.task.snapshot * 8 + 2;

export class RowSnapshot {
  readonly #contents: RowContents;
  readonly #writer = new Writer();
  /** The running snapshot's number; 0 if there is none. */
  #running = 0;
  #count = 0;
  /** The first row that the cursor has not reached. */
  #cursor = 0;
  /** Private copies of rows that have changed. */
  #saved: number[] = [];

  constructor(contents: RowContents) {
    this.#contents = contents;
  }

  /** Called before a committed row is changed or removed. */
  save(row: number): void {
    if (this.#running === 0 || row < this.#cursor) return;
    const { rows } = this.#contents;
    if (rows.get(row, WORD.seen) === this.#running) return;
    rows.set(row, WORD.seen, this.#running);
    this.#saved.push(this.#contents.copy(row));
  }

  /** Called before a row is committed for the first time. */
  skip(row: number): void {
    if (this.#running !== 0) this.#contents.rows.set(row, WORD.seen, this.#running);
  }

  /** Starts a snapshot of the committed state. This ends the previous one, whose `next` throws. */
  begin(): TaskSnapshot {
    this.#end();
    const own = (this.#running = this.#count += 1);
    this.#cursor = 1;
    const checkRunning = (): void =>
      assert(this.#running === own, 'the snapshot was closed or superseded');
    return {
      next: () => {
        checkRunning();
        const slice = this.#slice();
        if (slice === undefined) this.#end();
        return slice;
      },
      end: () => {
        if (this.#running === own) this.#end();
      },
    };
  }

  #end(): void {
    this.#running = 0;
    for (const copy of this.#saved) this.#contents.free(copy);
    this.#saved = [];
  }

  #slice(): Uint8Array | undefined {
    if (this.#saved.length > 0) return this.#written(this.#givenOut());
    const { rows } = this.#contents;
    while (this.#cursor < rows.end) {
      const slice = this.#written(this.#scanned());
      if (slice.length > 0) return slice;
    }
    return undefined;
  }

  /** Yields saved copies, and frees each once it is encoded. */
  *#givenOut(): Generator<number> {
    for (const copy of this.#saved.splice(0, SLICE_ROWS)) {
      yield copy;
      this.#contents.free(copy);
    }
  }

  /** Yields the next rows at the cursor. */
  *#scanned(): Generator<number> {
    const { rows } = this.#contents;
    const end = Math.min(rows.end, this.#cursor + SLICE_ROWS);
    for (; this.#cursor < end; this.#cursor += 1) {
      const row = this.#cursor;
      if (!rows.isIn(row, PLACE.committed)) continue;
      if (rows.get(row, WORD.seen) !== this.#running) yield row;
    }
  }

  /** The writer reverses the rows of a slice; their order does not matter. */
  #written(rows: Iterable<number>): Uint8Array {
    const w = this.#writer;
    try {
      for (const row of rows) {
        const mark = w.length;
        writeRow(w, this.#contents, row);
        w.close(mark);
        w.varint(TASK_TAG);
      }
      return w.finish();
    } catch (error) {
      w.reset();
      throw error;
    }
  }
}
