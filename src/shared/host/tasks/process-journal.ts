/**
 * The log of one task, in two files of bounded size. When the newer file is full, it replaces the older.
 *
 * Line format: `2026-01-02T03:04:05.678Z stdout text`.
 */
import {
  appendFileSync,
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readSync,
  renameSync,
  statSync,
  truncateSync,
} from 'node:fs';
import { join } from 'node:path';
import { timestampOf } from '../../model/time.ts';
import type { LogOptions, LogRecord } from './output.ts';

/** The size limit of each file. */
const FILE_BYTES_MAX = 5 << 20;
const CHUNK_BYTES = 1 << 16;

type Stream = LogRecord['stream'];

export const journalPaths = (directory: string): { newer: string; older: string } => ({
  newer: join(directory, 'log'),
  older: join(directory, 'log.1'),
});

export class Journal {
  readonly #newer: string;
  readonly #older: string;
  readonly #fileBytesMax: number;
  #sizeBytes: number;
  /** The number of rotations. */
  #turn = 0;
  #finished = false;
  #changed = Promise.withResolvers<void>();

  constructor(directory: string, fileBytesMax: number = FILE_BYTES_MAX) {
    ({ newer: this.#newer, older: this.#older } = journalPaths(directory));
    this.#fileBytesMax = fileBytesMax;
    this.#sizeBytes = existsSync(this.#newer) ? statSync(this.#newer).size : 0;
  }

  /** Appends lines with one timestamp. */
  append(stream: Stream, lines: readonly Uint8Array[], nowMs: number): void {
    if (lines.length === 0) return;
    const head = Buffer.from(`${new Date(nowMs).toISOString()} ${stream} `);
    const length = lines.reduce((sum, line) => sum + head.length + line.length + 1, 0);
    const bytes = Buffer.allocUnsafe(length);
    let at = 0;
    for (const line of lines) {
      bytes.set(head, at);
      bytes.set(line, at + head.length);
      at += head.length + line.length + 1;
      bytes[at - 1] = 0x0a;
    }
    try {
      appendFileSync(this.#newer, bytes, { mode: 0o600 });
    } catch (error) {
      // A full disk may have taken a part of a line.
      if (existsSync(this.#newer)) truncateSync(this.#newer, this.#sizeBytes);
      throw error;
    }
    this.#sizeBytes += bytes.length;
    if (this.#sizeBytes > this.#fileBytesMax) {
      renameSync(this.#newer, this.#older);
      this.#sizeBytes = 0;
      this.#turn += 1;
    }
    this.#change();
  }

  /** Marks the log as complete, which ends the readers that follow it. */
  finish(): void {
    this.#finished = true;
    this.#change();
  }

  async *read(options: LogOptions, signal: AbortSignal): AsyncGenerator<LogRecord> {
    const wanted = (record: LogRecord): boolean =>
      options[record.stream] && millisOfRecord(record) >= options.sinceMs;
    const turn = this.#turn;
    const older = existsSync(this.#older) ? new LineReader(this.#older) : undefined;
    let newer = new LineReader(this.#newer);
    const wake = (): void => this.#change();
    signal.addEventListener('abort', wake);
    try {
      const past = [...(older?.records() ?? []), ...newer.records()].filter(wanted);
      yield* options.tail === 'all' ? past : past.slice(past.length - options.tail);
      if (!options.follow) return;
      for (let seen = turn; !signal.aborted;) {
        const changed = this.#changed.promise;
        yield* newer.records().filter(wanted);
        if (seen !== this.#turn) {
          newer.close();
          newer = new LineReader(this.#newer);
          seen = this.#turn;
          continue;
        }
        if (this.#finished) return;
        await changed;
      }
    } finally {
      signal.removeEventListener('abort', wake);
      older?.close();
      newer.close();
    }
  }

  #change(): void {
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
  }
}

/** Reads a growing file line by line, resuming where the last read stopped. */
export class LineReader {
  readonly #path: string;
  #file: number | undefined;
  #rest: Buffer = Buffer.alloc(0);

  constructor(path: string) {
    this.#path = path;
    this.#open();
  }

  get inode(): number | undefined {
    return this.#file === undefined ? undefined : fstatSync(this.#file).ino;
  }

  *records(): Generator<LogRecord> {
    this.#open();
    if (this.#file === undefined) return;
    const chunk = Buffer.alloc(CHUNK_BYTES);
    for (;;) {
      const count = readSync(this.#file, chunk, 0, CHUNK_BYTES, null);
      if (count === 0) return;
      const bytes = Buffer.concat([this.#rest, chunk.subarray(0, count)]);
      let at = 0;
      for (let end = bytes.indexOf(0x0a); end >= 0; end = bytes.indexOf(0x0a, at)) {
        yield recordOf(bytes.subarray(at, end));
        at = end + 1;
      }
      this.#rest = bytes.subarray(at);
    }
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  #open(): void {
    if (this.#file === undefined && existsSync(this.#path)) this.#file = openSync(this.#path, 'r');
  }
}

function recordOf(line: Buffer): LogRecord {
  const afterTime = line.indexOf(0x20);
  const afterStream = line.indexOf(0x20, afterTime + 1);
  const stream = line.toString('latin1', afterTime + 1, afterStream);
  return {
    stream: stream === 'stderr' ? 'stderr' : 'stdout',
    timestamp: timestampOf(Date.parse(line.toString('latin1', 0, afterTime))),
    data: Uint8Array.from(line.subarray(afterStream + 1)),
  };
}

function millisOfRecord({ timestamp }: LogRecord): number {
  return timestamp.seconds * 1000 + timestamp.nanos / 1e6;
}
