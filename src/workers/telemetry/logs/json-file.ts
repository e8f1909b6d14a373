/** Reads one file of Docker's `json-file` log driver, which has a JSON object on each line. */
import { closeSync, fstatSync, openSync, readSync, type Stats } from 'node:fs';
import { timestampOfText } from '../../../shared/host/docker/logs.ts';
import type { LogRecord } from '../../../shared/host/tasks/output.ts';
import { millisOf } from '../../../shared/model/time.ts';

/** It holds the longest line, 16 KiB with every byte escaped. Reads are synchronous, so all files share it. */
const CHUNK = Buffer.allocUnsafeSlow(256 << 10);
/** So much of the last line is read again to notice a truncation. It includes the line's time. */
const OVERLAP_BYTES = 48;
const NEWLINE = 0x0a;

/** A record, or why lines may be missing at this point. */
export type Entry = LogRecord | 'damaged' | 'truncated';

function parse(line: string): LogRecord | undefined {
  let value: unknown;
  try {
    value = JSON.parse(line);
  } catch {
    return undefined;
  }
  if (typeof value !== 'object' || value === null || !('time' in value)) return undefined;
  const timestamp = timestampOfText(typeof value.time === 'string' ? value.time : '');
  if (Number.isNaN(timestamp.seconds)) return undefined;
  const text = 'log' in value && typeof value.log === 'string' ? value.log : '';
  const stream = 'stream' in value && value.stream === 'stderr' ? 'stderr' : 'stdout';
  const goesOn = !text.endsWith('\n');
  return { stream, timestamp, data: Buffer.from(goesOn ? text : text.slice(0, -1)), goesOn };
}

function entriesOf(line: string): Entry | Entry[] {
  const whole = parse(line);
  if (whole !== undefined) return whole;
  // The engine appends directly to zeros or a torn line. Quotes in a task's text are escaped, so they cannot match.
  const rest = parse(line.slice(Math.max(0, line.lastIndexOf('{"log":"'))));
  return rest === undefined ? 'damaged' : ['damaged', rest];
}

export class JsonFile {
  readonly #fd: number;
  #offset = 0;
  /** The bytes before the offset. */
  #overlap: Buffer = Buffer.alloc(0);

  constructor(path: string) {
    this.#fd = openSync(path, 'r');
  }

  get stats(): Stats {
    return fstatSync(this.#fd);
  }

  /** Whether bytes follow the last whole line that was read. */
  get hasRest(): boolean {
    return this.stats.size > this.#offset;
  }

  /** Skips most lines before this time, searching from the end. Call it before `read`. */
  seek(sinceMs: number): void {
    const { size } = this.stats;
    for (let back = 16 << 10; back < size; back *= 2) {
      const bytes = this.#bytesAt(size - back);
      const start = bytes.indexOf(NEWLINE) + 1;
      const record = parse(bytes.toString('utf8', start, bytes.indexOf(NEWLINE, start)));
      if (record === undefined || millisOf(record.timestamp) >= sinceMs) continue;
      this.#offset = size - back + start;
      return;
    }
  }

  /** The next entries; none at the end of the file. */
  read(): Entry[] {
    const start = this.#overlap.length;
    const bytes = this.#bytesAt(this.#offset - start);
    if (!bytes.subarray(0, start).equals(this.#overlap)) {
      this.#offset = 0;
      this.#overlap = Buffer.alloc(0);
      return ['truncated'];
    }
    const linesEnd = bytes.lastIndexOf(NEWLINE) + 1;
    const hasLines = linesEnd > start;
    if (!hasLines && bytes.length < CHUNK.length) return [];
    // The second half of a chunk without any line may hold the start of one.
    const end = hasLines ? linesEnd : CHUNK.length / 2;
    this.#offset += end - start;
    this.#overlap = Buffer.from(bytes.subarray(Math.max(0, end - OVERLAP_BYTES), end));
    return hasLines
      ? bytes
          .toString('utf8', start, end - 1)
          .split('\n')
          .flatMap(entriesOf)
      : ['damaged'];
  }

  close(): void {
    closeSync(this.#fd);
  }

  #bytesAt(position: number): Buffer {
    return CHUNK.subarray(0, readSync(this.#fd, CHUNK, 0, CHUNK.length, position));
  }
}
