/** A handle to a row. Using it fails once the row's content is replaced or freed. */
import assert from 'node:assert/strict';
import type { Endpoint, NetworkAttachment, Task } from '../../../../shared/wire/gen/objects.ts';
import type { TaskState, TaskStatus } from '../../../../shared/wire/gen/types.ts';
import type { Writer } from '../../../../shared/wire/runtime.ts';
import type { TaskRow, TaskShared } from '../view.ts';
import { containerIdIn, labelIn, nameIn } from './part-fields.ts';
import type { RowContents } from './row-contents.ts';
import { rowBytes, writeRow } from './row-encoding.ts';
import { FLAG, FLOAT, WORD, type RowPage } from './row-pages.ts';

export class Row implements TaskRow {
  readonly #contents: RowContents;
  #page: RowPage;
  #row: number;
  readonly #place: number;
  /** Where the row's words begin in its page. */
  #words: number;
  #generation: number;

  constructor(contents: RowContents, row: number) {
    this.#contents = contents;
    this.#row = row;
    this.#place = row;
    this.#page = contents.rows.page(row);
    this.#words = contents.rows.words(row);
    this.#generation = this.#page.words[this.#words + WORD.generation]!;
  }

  /** Repoints the handle after its content has moved to another row. */
  follow(row: number): void {
    const { rows } = this.#contents;
    this.#row = row;
    this.#page = rows.page(row);
    this.#words = rows.words(row);
    this.#generation = this.#page.words[this.#words + WORD.generation]!;
  }

  #valid(): number {
    if (this.#page.words[this.#words + WORD.generation] !== this.#generation) {
      assert.fail('stale task row: rows are valid only within one event-loop iteration');
    }
    return this.#row;
  }

  #word(word: number): number {
    this.#valid();
    return this.#page.words[this.#words + word]!;
  }

  #float(float: number): number {
    this.#valid();
    return this.#page.floats[this.#words / 2 + float]!;
  }

  get id(): string {
    return this.#contents.rows.id(this.#valid());
  }
  get place(): number {
    this.#valid();
    return this.#place;
  }
  get serviceId(): string {
    return this.#contents.services.text(this.#word(WORD.service));
  }
  get nodeId(): string {
    return this.#contents.nodes.text(this.#word(WORD.node));
  }
  get slot(): number {
    return this.#float(FLOAT.slot);
  }
  get state(): TaskState {
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- as it was written
    return this.#word(WORD.state) as TaskState;
  }
  get desiredState(): TaskState {
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- as it was written
    return this.#word(WORD.desired) as TaskState;
  }
  get version(): number {
    return this.#float(FLOAT.version);
  }
  get specVersion(): number {
    return this.shared().specVersion?.index ?? -1;
  }
  get jobIteration(): number {
    return this.#float(FLOAT.jobIteration);
  }
  get createdAtMs(): number {
    return this.#contents.createdMs(this.#valid());
  }
  get statusAtMs(): number {
    return this.#contents.statusMs(this.#valid());
  }
  get appliedAtMs(): number {
    return this.#contents.appliedMs(this.#valid());
  }
  get message(): string {
    return this.#contents.texts.text(this.#word(WORD.message));
  }
  get err(): string {
    return this.#contents.texts.text(this.#word(WORD.err));
  }
  get allocated(): boolean {
    return (this.#word(WORD.flags) & FLAG.allocated) !== 0;
  }

  get attached(): boolean {
    return (this.#word(WORD.flags) & FLAG.attached) !== 0;
  }

  sameBody(other: TaskRow): boolean {
    assert(
      other instanceof Row && other.#contents === this.#contents,
      'the row belongs to another store',
    );
    return this.#contents.sameBody(this.#valid(), other.#valid());
  }

  status(): TaskStatus {
    return this.#contents.status(this.#valid());
  }

  endpoint(): Endpoint | undefined {
    return this.allocated ? this.#contents.endpoint(this.#valid()) : undefined;
  }

  name(): string {
    return nameIn(this.#contents.slab.get(this.#word(WORD.body)));
  }

  label(key: string): string | undefined {
    return labelIn(this.#contents.slab.get(this.#word(WORD.body)), key);
  }

  containerId(): string {
    return containerIdIn(this.#contents.slab.get(this.#word(WORD.runtime)));
  }

  attachments(): readonly NetworkAttachment[] {
    return this.#contents.attachments.read(this.#contents.slab.get(this.#word(WORD.body)));
  }

  shared(): TaskShared {
    return this.#contents.parts.get(this.#word(WORD.shared)).shared;
  }

  toTask(): Task {
    return this.#contents.task(this.#valid());
  }

  toBytes(): Uint8Array {
    return rowBytes(this.#contents, this.#valid());
  }

  write(writer: Writer): void {
    writeRow(writer, this.#contents, this.#valid());
  }
}
