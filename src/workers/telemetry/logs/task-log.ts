/** Collects one task's records into blocks. Each block carries the position from which reading resumes. */
import { lineBytes, type LogLine } from '../../../shared/model/monitoring/stored-lines.ts';
import type { LoggedTask } from '../../../shared/wire/gen/log_store.ts';
import type { LogRecord } from '../../../shared/host/tasks/output.ts';
import type { Block } from './block.ts';
import { type Line, RateLimit } from './rate-limit.ts';
import { type Gap, GAPS } from './reading.ts';
import { StreamReader } from './stream-reader.ts';

const BLOCK_BYTES = 256 << 10;
/** A shorter block waits this long. Nothing is at risk meanwhile: the task's own log still has the lines. */
const BLOCK_MS = 30_000;
/** Held-back lines are released after this time, in case no further line comes. */
const RELEASE_MS = 1000;
/** The two streams of a log are out of order by less than this. */
const REREAD_US = 2_000_000;
const UNWRITTEN = 'the disk was full or failed';

export type TaskLogOptions = {
  readonly task: LoggedTask;
  /** The task's last stored block. */
  readonly last: Block | undefined;
  /** Returns false when the block was not stored. */
  readonly write: (block: Block) => boolean;
  readonly onLine: (line: LogLine) => void;
  readonly onLoss: (cause: string) => void;
};

export class TaskLog {
  readonly #options: TaskLogOptions;
  readonly #streams: Readonly<Record<LogRecord['stream'], StreamReader>>;
  readonly #limit = new RateLimit(
    (line) => this.#add(line),
    (cause) => this.#options.onLoss(cause),
  );
  #lines: LogLine[] = [];
  #bytes = 0;
  #nextNumber: number;
  #lastUs: number;
  #unwritten = 0;
  #expectedGap: Gap | undefined;
  #gap: Gap | undefined;
  #flushTimer: NodeJS.Timeout | undefined;
  #releaseTimer: NodeJS.Timeout | undefined;

  constructor(options: TaskLogOptions) {
    const { last } = options;
    this.#options = options;
    this.#streams = {
      stdout: new StreamReader(last?.cursor[0] ?? [0, 0]),
      stderr: new StreamReader(last?.cursor[1] ?? [0, 0]),
    };
    this.#nextNumber = last?.nextNumber ?? 0;
    this.#lastUs = last?.lastUs ?? 0;
  }

  get hasLines(): boolean {
    return this.#nextNumber > 0;
  }

  /** The lines that are in no block yet. */
  get pending(): readonly LogLine[] {
    return [...this.#lines];
  }

  /** Prepares for reading the log again, and returns the time in milliseconds from which to read. */
  rewind(): number {
    const { stdout, stderr } = this.#streams;
    stdout.rewind();
    stderr.rewind();
    const lastUs = Math.max(stdout.cursor[0], stderr.cursor[0]);
    return Math.max(0, Math.floor((lastUs - REREAD_US) / 1000));
  }

  /** The next read may start after the cursor. If it does, a line says so. */
  expectGap(gap: Gap): void {
    this.#expectedGap = gap;
  }

  /** Lines may be missing before the next record. A line says so, unless that record was read before. */
  gap(gap: Gap): void {
    this.#gap = gap;
  }

  take({ stream, timestamp: { seconds, nanos }, data, goesOn = false }: LogRecord): void {
    const reader = this.#streams[stream];
    // A record that the log's own writer tore has no time.
    const timeUs = seconds * 1e6 + Math.floor(nanos / 1000) || reader.cursor[0];
    const gap = this.#gap ?? (timeUs > this.#lastUs ? this.#expectedGap : undefined);
    if (gap !== undefined && !reader.hasRead(timeUs)) this.#mark(gap, timeUs);
    this.#gap = this.#expectedGap = undefined;
    this.#accept(stream, reader.take({ timeUs, data }, goesOn));
    if (this.#limit.isPaused) {
      this.#releaseTimer ??= setTimeout(() => this.#release(), RELEASE_MS);
    } else if (this.#bytes >= BLOCK_BYTES) this.flush();
  }

  flush(): void {
    this.#release();
    if (this.#lines.length > 0) this.#write(false);
  }

  /** Writes the task's last block. */
  end(endedUs: number): void {
    if (this.#gap !== undefined) this.#mark(this.#gap, endedUs);
    this.#endLines();
    this.#lastUs = Math.max(this.#lastUs, endedUs);
    this.#write(true);
  }

  #endLines(): void {
    for (const stream of ['stdout', 'stderr'] as const) {
      this.#accept(stream, this.#streams[stream].rest());
    }
    this.#release();
  }

  #mark(gap: Gap, timeUs: number): void {
    this.#endLines();
    this.#lastUs = Math.max(this.#lastUs, timeUs);
    const text = `[skein: lines may be missing here: ${GAPS[gap]}]`;
    this.#add({ timeUs: this.#lastUs, stderr: true, data: Buffer.from(text) });
    this.#options.onLoss(GAPS[gap]);
  }

  #accept(stream: LogRecord['stream'], line: Omit<Line, 'stderr'> | undefined): void {
    if (line === undefined) return;
    // Searches rely on times that never decrease within a task.
    this.#lastUs = Math.max(this.#lastUs, line.timeUs);
    this.#limit.take({ timeUs: this.#lastUs, stderr: stream === 'stderr', data: line.data });
  }

  #release(): void {
    clearTimeout(this.#releaseTimer);
    this.#releaseTimer = undefined;
    this.#limit.release();
  }

  #add({ timeUs, stderr, data }: Line): void {
    const line = { task: this.#options.task, timeUs, number: this.#nextNumber++, stderr, data };
    this.#lines.push(line);
    this.#bytes += lineBytes(line);
    this.#flushTimer ??= setTimeout(() => this.flush(), BLOCK_MS);
    this.#options.onLine(line);
  }

  #write(hasEnded: boolean): void {
    const { task, write } = this.#options;
    const lines = this.#lines;
    this.#lines = [];
    this.#bytes = 0;
    clearTimeout(this.#flushTimer);
    this.#flushTimer = undefined;
    const isWritten = write({
      task,
      lines: [...this.#gapBefore(lines), ...lines],
      nextNumber: this.#nextNumber,
      cursor: [this.#streams.stdout.cursor, this.#streams.stderr.cursor],
      lastUs: this.#lastUs,
      hasEnded,
    });
    if (!isWritten && lines.length > 0) this.#options.onLoss(UNWRITTEN);
    this.#unwritten = isWritten ? 0 : this.#unwritten + lines.length;
  }

  /** A line that stands in for those that could not be written. It takes the number of the last of them. */
  #gapBefore(lines: readonly LogLine[]): LogLine[] {
    if (this.#unwritten === 0) return [];
    const text = `[skein: ${this.#unwritten} lines were not stored: ${UNWRITTEN}]`;
    const timeUs = lines[0]?.timeUs ?? this.#lastUs;
    const number = this.#nextNumber - lines.length - 1;
    return [{ task: this.#options.task, timeUs, number, stderr: true, data: Buffer.from(text) }];
  }
}
