/**
 * Holds log lines in their printed form, and returns them in pieces that are large enough for one write each.
 *
 * The text is in one buffer and the rest in columns, all of them reused. As objects, the lines of a long log would
 * take several times as much memory.
 */
import { LogStream } from '../../wire/gen/logbroker.ts';
import type { Line } from './log-lines.ts';
import type { HeldLines } from './sorted-past.ts';

const PIECE_BYTES = 64 << 10;
/** Counted in addition to a line's own bytes. It covers the prefix and the columns. */
const LINE_OVERHEAD_BYTES = 512;

/** Whole lines of one stream. */
export type Piece = { readonly isStderr: boolean; readonly bytes: Buffer };

export class PrintedLines implements HeldLines<Line, Piece> {
  readonly #prefixOf: (line: Line) => string;
  #text = Buffer.from(new ArrayBuffer(PIECE_BYTES));
  /** Line N is the text from offset N to offset N + 1. */
  readonly #offsets = [0];
  readonly #seconds: number[] = [];
  readonly #nanos: number[] = [];
  readonly #isStderr: boolean[] = [];
  #count = 0;

  constructor(prefixOf: (line: Line) => string) {
    this.#prefixOf = prefixOf;
  }

  add(line: Line): number {
    const { of, bytes } = line;
    const prefix = this.#prefixOf(line);
    const index = this.#count;
    let end = this.#offsets[index]!;
    // A UTF-16 unit has at most three bytes.
    const needed = end + 3 * prefix.length + bytes.length;
    if (needed > this.#text.length)
      this.#text = Buffer.from(this.#text.buffer.transferToFixedLength(2 * needed));
    end += this.#text.write(prefix, end);
    this.#text.set(bytes, end);
    this.#offsets[index + 1] = end + bytes.length;
    this.#seconds[index] = of.timestamp?.seconds ?? 0;
    this.#nanos[index] = of.timestamp?.nanos ?? 0;
    this.#isStderr[index] = of.stream === LogStream.LOG_STREAM_STDERR;
    this.#count += 1;
    return bytes.length + LINE_OVERHEAD_BYTES;
  }

  *take(order: 'time' | 'arrival'): Generator<Piece> {
    const [offsets, seconds, nanos] = [this.#offsets, this.#seconds, this.#nanos];
    const indexes = Array.from({ length: this.#count }, (_, index) => index);
    this.#count = 0;
    if (order === 'time')
      indexes.sort((a, b) => seconds[a]! - seconds[b]! || nanos[a]! - nanos[b]!);
    let parts: Buffer[] = [];
    let length = 0;
    let from: number | undefined;
    for (const [at, index] of indexes.entries()) {
      const isStderr = this.#isStderr[index]!;
      const next = indexes[at + 1];
      from ??= offsets[index];
      length += offsets[index + 1]! - offsets[index]!;
      const continues =
        length < PIECE_BYTES && next !== undefined && this.#isStderr[next] === isStderr;
      // Lines that are in order already are copied together.
      if (continues && next === index + 1) continue;
      parts.push(this.#text.subarray(from, offsets[index + 1]));
      from = undefined;
      if (continues) continue;
      yield { isStderr, bytes: Buffer.concat(parts, length) };
      parts = [];
      length = 0;
    }
  }
}
