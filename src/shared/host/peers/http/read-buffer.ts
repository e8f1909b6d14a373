/**
 * Frees the buffer of a socket read as soon as its content has been passed on. Left to the garbage collector, the
 * buffers of a download cause full collections, which cost as much as forwarding it.
 */
import type { Writable } from 'node:stream';
import { isSmallNode } from '../../memory-budget.ts';

/** A stream's write callback. */
export type OnWritten = (error?: Error | null) => void;

const WORTHWHILE_BYTES = 16 << 10;

/**
 * All of a thread's HTTP/1.1 connections to tasks read into this. By itself Node.js reads only 64 KiB at a time, and
 * each read leads to a write. A slow client holds one read.
 */
export const SHARED_READS = Buffer.allocUnsafeSlow(isSmallNode() ? 64 << 10 : 256 << 10);

/** Only copies leave the shared buffer, so a write that waits cannot send the bytes of a later read. */
export function copyOfRead(length: number): Buffer {
  const copy =
    length < WORTHWHILE_BYTES ? Buffer.allocUnsafe(length) : Buffer.allocUnsafeSlow(length);
  SHARED_READS.copy(copy, 0, 0, length);
  return copy;
}

/**
 * Writes a chunk that `onWritten` may free. An HTTP/2 stream can close while its last frame is still being put
 * together, and then reports the write as done before the data has been read.
 */
export const writeLent = (stream: Writable, chunk: Buffer, onWritten?: OnWritten): boolean =>
  stream.write(chunk, (error) => {
    if (!stream.destroyed) onWritten?.(error);
  });

export class ReadBuffer {
  readonly #memory: ArrayBuffer;
  #writes = 0;

  private constructor(memory: ArrayBuffer) {
    this.#memory = memory;
  }

  /** Undefined for a small read, and for one that shares its memory. */
  static of({ buffer, length }: Buffer): ReadBuffer | undefined {
    if (length < WORTHWHILE_BYTES || length !== buffer.byteLength) return undefined;
    return buffer instanceof ArrayBuffer ? new ReadBuffer(buffer) : undefined;
  }

  /** The callback for a write of one part. All parts must be lent before the first write completes. */
  lend(): OnWritten {
    this.#writes += 1;
    return this.#onWritten;
  }

  readonly #onWritten: OnWritten = (error) => {
    // A stream that has failed may still refer to the memory.
    if (error) return;
    this.#writes -= 1;
    if (this.#writes === 0) this.#memory.transfer(0);
  };
}
