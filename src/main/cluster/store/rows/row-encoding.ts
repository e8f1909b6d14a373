/** Encodes a row as a `Task`. Its encoded parts and interned strings are copied unchanged. */
import { Writer } from '../../../../shared/wire/runtime.ts';
import type { RowContents } from './row-contents.ts';
import { FLAG, FLOAT, type RowPage, WORD } from './row-pages.ts';

/** Maximum encoded size of a task's fields besides its strings and encoded parts. */
const OWN_BYTES_MAX = 224;
/** Maximum UTF-8 bytes per UTF-16 code unit. */
const UNIT_BYTES_MAX = 3;

const writer = new Writer(65_536);

/** Encodes the task into a new buffer. */
export function rowBytes(contents: RowContents, row: number): Uint8Array {
  try {
    writeRow(writer, contents, row);
    return writer.finish();
  } catch (error) {
    writer.reset();
    throw error;
  }
}

/** Upper bound of what `writeRow` writes. */
export function bytesMaxOf(contents: RowContents, row: number): number {
  const { rows, slab, texts } = contents;
  const { words } = rows.page(row);
  const at = rows.words(row);
  return (
    OWN_BYTES_MAX +
    rows.id(row).length * UNIT_BYTES_MAX +
    contents.services.byteLength(words[at + WORD.service]!) +
    contents.nodes.byteLength(words[at + WORD.node]!) +
    texts.byteLength(words[at + WORD.message]!) +
    texts.byteLength(words[at + WORD.err]!) +
    texts.byteLength(words[at + WORD.appliedBy]!) +
    slab.length(words[at + WORD.body]!) +
    slab.length(words[at + WORD.runtime]!) +
    contents.parts.get(words[at + WORD.shared]!).bytes.length
  );
}

/** Prepends the task's fields to `w`. */
export function writeRow(w: Writer, contents: RowContents, row: number): void {
  const page = contents.rows.page(row);
  const { words, floats } = page;
  const at = contents.rows.words(row);
  w.raw(contents.parts.get(words[at + WORD.shared]!).bytes);
  w.raw(contents.slab.get(words[at + WORD.body]!));
  if ((words[at + WORD.flags]! & FLAG.job) !== 0)
    version(w, 130, floats[at / 2 + FLOAT.jobIteration]!);
  int(w, 80, words[at + WORD.desired]!);
  writeStatus(w, contents, page, at);
  bytes(w, 50, contents.nodes.bytes(words[at + WORD.node]!));
  uint(w, 40, floats[at / 2 + FLOAT.slot]!);
  bytes(w, 34, contents.services.bytes(words[at + WORD.service]!));
  writeMeta(w, page, at);
  text(w, 10, contents.rows.id(row));
}

function writeStatus(
  w: Writer,
  { texts, slab }: RowContents,
  { words, floats }: RowPage,
  at: number,
): void {
  const mark = w.length;
  const flags = words[at + WORD.flags]!;
  if ((flags & FLAG.applied) !== 0)
    time(w, 66, floats[at / 2 + FLOAT.appliedSeconds]!, words[at + WORD.appliedNanos]!);
  bytes(w, 58, texts.bytes(words[at + WORD.appliedBy]!));
  w.raw(slab.get(words[at + WORD.runtime]!));
  // Errors are long and rarely shared, so their bytes are not kept.
  text(w, 34, texts.text(words[at + WORD.err]!));
  bytes(w, 26, texts.bytes(words[at + WORD.message]!));
  int(w, 16, words[at + WORD.state]!);
  if ((flags & FLAG.statusTime) !== 0)
    time(w, 10, floats[at / 2 + FLOAT.statusSeconds]!, words[at + WORD.statusNanos]!);
  w.close(mark);
  w.varint(74);
}

function writeMeta(w: Writer, { words, floats }: RowPage, at: number): void {
  const mark = w.length;
  const flags = words[at + WORD.flags]!;
  if ((flags & FLAG.updated) !== 0)
    time(w, 26, floats[at / 2 + FLOAT.updatedSeconds]!, words[at + WORD.updatedNanos]!);
  if ((flags & FLAG.created) !== 0)
    time(w, 18, floats[at / 2 + FLOAT.createdSeconds]!, words[at + WORD.createdNanos]!);
  version(w, 10, floats[at / 2 + FLOAT.version]!);
  w.close(mark);
  w.varint(18);
}

function version(w: Writer, tag: number, index: number): void {
  const mark = w.length;
  uint(w, 8, index);
  w.close(mark);
  w.varint(tag);
}

function time(w: Writer, tag: number, seconds: number, nanos: number): void {
  const mark = w.length;
  int(w, 16, nanos);
  int(w, 8, seconds);
  w.close(mark);
  w.varint(tag);
}

/** Fields with their default value are omitted, as in proto3. */
function int(w: Writer, tag: number, value: number): void {
  if (value === 0) return;
  w.signed(value);
  w.varint(tag);
}

function uint(w: Writer, tag: number, value: number): void {
  if (value === 0) return;
  w.varint(value);
  w.varint(tag);
}

function text(w: Writer, tag: number, value: string): void {
  if (value === '') return;
  w.string(value);
  w.varint(tag);
}

function bytes(w: Writer, tag: number, value: Uint8Array): void {
  if (value.length === 0) return;
  w.bytes(value);
  w.varint(tag);
}
