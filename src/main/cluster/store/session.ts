/** The open transaction: its writes and their shared context. */
import assert from 'node:assert/strict';
import type { Timestamp } from '../../../shared/wire/gen/well-known.ts';
import { ACTION_OVERHEAD_BYTES_MAX } from './entry-codec.ts';
import type { PendingWrite, WriteContext } from './writes.ts';

const BEGINNING: Timestamp = { seconds: 0, nanos: 0 };

/** One instance is reused for all transactions of a store, one at a time. */
export class Session implements WriteContext {
  #version = 0;
  #now = BEGINNING;
  #open = false;
  #writes: PendingWrite[] = [];
  #bytesMax = 0;

  get version(): number {
    return this.#version;
  }

  get now(): Timestamp {
    return this.#now;
  }

  /** How many writes the transaction has made. */
  get length(): number {
    return this.#writes.length;
  }

  /** Upper bound of the bytes that its writes take in an entry. */
  get bytesMax(): number {
    return this.#bytesMax;
  }

  open(version: number, now: Timestamp): void {
    assert(!this.#open, 'transactions cannot be nested');
    this.#open = true;
    this.#version = version;
    this.#now = now;
  }

  close(): void {
    this.#open = false;
  }

  /** A transaction is valid until the function it was given to returns. */
  checkOpen(): void {
    assert(this.#open, 'a transaction was used after it ended');
  }

  add(write: PendingWrite): void {
    this.#writes.push(write);
    this.#bytesMax += write.bytesMax + ACTION_OVERHEAD_BYTES_MAX;
  }

  /** The transaction's writes so far. */
  get writes(): readonly PendingWrite[] {
    return this.#writes;
  }

  /** Undoes all writes, newest first. */
  undo(): void {
    while (this.#writes.length > 0) {
      const write = this.#writes.pop();
      assert(write !== undefined);
      this.#bytesMax -= write.bytesMax + ACTION_OVERHEAD_BYTES_MAX;
      write.undo();
    }
  }

  /** Returns the writes and empties the session. */
  take(): PendingWrite[] {
    const taken = this.#writes;
    this.#writes = [];
    this.#bytesMax = 0;
    return taken;
  }
}
