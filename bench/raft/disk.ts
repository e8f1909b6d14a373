/** Measures raw synced writes to the disk: the lower bound for the latency of a durable commit. */
import { closeSync, fdatasyncSync, fsyncSync, openSync, statfsSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The file system type of tmpfs, as statfs(2) reports it. */
const TMPFS = 0x0102_1994;
const RECORD_BYTES = 512;
const FILE_BYTES = 4 << 20;

/**
 * Returns the temporary or the current directory, whichever is not on tmpfs. @throws Error if both
 * are
 */
export function onDisk(): string {
  const found = [tmpdir(), process.cwd()].find((path) => statfsSync(path).type !== TMPFS);
  if (found === undefined) throw new Error('set TMPDIR to a directory on a disk');
  return found;
}

/** A preallocated file for timing synced writes. Each write blocks until it is durable. */
export class RawFile implements Disposable {
  readonly #file: number;
  readonly #record = Buffer.alloc(RECORD_BYTES, 1);
  #at = 0;

  constructor(directory: string) {
    this.#file = openSync(join(directory, 'raw'), 'w');
    writeSync(this.#file, Buffer.alloc(FILE_BYTES));
    fsyncSync(this.#file);
  }

  /** Writes and syncs one record, and returns how many milliseconds that took. */
  sync(): number {
    const startMs = performance.now();
    writeSync(this.#file, this.#record, 0, RECORD_BYTES, this.#at);
    fdatasyncSync(this.#file);
    this.#at = (this.#at + RECORD_BYTES) % FILE_BYTES;
    return performance.now() - startMs;
  }

  [Symbol.dispose](): void {
    closeSync(this.#file);
  }
}
