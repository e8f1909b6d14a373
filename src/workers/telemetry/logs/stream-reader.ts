/** Turns the records of one stream of a task into whole lines, and skips those that were read before. */
import type { StreamCursor } from './block.ts';

/** A longer line is stored as several. */
export const LINE_BYTES_MAX = 256 << 10;

type Piece = { readonly timeUs: number; readonly data: Uint8Array };

export class StreamReader {
  /** Covers whole lines only. */
  cursor: StreamCursor;
  /** While a repeated read has not passed the cursor: how many records at its time remain to skip. */
  #toSkip: number | undefined;
  #pieces: Piece[] = [];
  #piecesBytes = 0;

  constructor(cursor: StreamCursor) {
    this.cursor = cursor;
  }

  /** The log is read again, from before the cursor. */
  rewind(): void {
    this.#toSkip = this.cursor[1];
    this.#pieces = [];
    this.#piecesBytes = 0;
  }

  /** Whether `take` would skip a record of this time. */
  hasRead(timeUs: number): boolean {
    if (this.#toSkip === undefined) return false;
    return timeUs < this.cursor[0] || (timeUs === this.cursor[0] && this.#toSkip > 0);
  }

  /** Returns the line that the record completes, if any. */
  take(record: Piece, goesOn: boolean): Piece | undefined {
    if (this.#skips(record.timeUs)) return undefined;
    this.#pieces.push(record);
    this.#piecesBytes += record.data.length;
    return goesOn && this.#piecesBytes < LINE_BYTES_MAX ? undefined : this.rest();
  }

  /** Returns the line that has no end yet, if any. */
  rest(): Piece | undefined {
    const pieces = this.#pieces;
    const [first] = pieces;
    if (first === undefined) return undefined;
    this.#pieces = [];
    this.#piecesBytes = 0;
    for (const { timeUs } of pieces) {
      this.cursor = [timeUs, timeUs === this.cursor[0] ? this.cursor[1] + 1 : 1];
    }
    if (pieces.length === 1) return first;
    return { timeUs: first.timeUs, data: Buffer.concat(pieces.map(({ data }) => data)) };
  }

  #skips(timeUs: number): boolean {
    if (this.#toSkip === undefined) return false;
    if (timeUs < this.cursor[0]) return true;
    const isRepeated = timeUs === this.cursor[0] && this.#toSkip > 0;
    this.#toSkip = isRepeated ? this.#toSkip - 1 : undefined;
    return isRepeated;
  }
}
