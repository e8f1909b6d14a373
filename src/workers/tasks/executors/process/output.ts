/**
 * Copies a process's output into the journal. The process writes to files, so it survives a crash of the worker.
 * The worker reads them, stores its offsets beside them, and truncates them when they are large.
 *
 * Truncation can lose output written in the microseconds after the last size check. A crash between copying lines
 * and storing the offset repeats them.
 */
import {
  closeSync,
  existsSync,
  fstatSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readFileSync,
  readSync,
  watch,
  writeFileSync,
  type FSWatcher,
} from 'node:fs';
import { join } from 'node:path';
import { isDiskFull } from '../../../../shared/kit/why.ts';
import type { LogRecord } from '../../../../shared/host/tasks/output.ts';
import type { Journal } from '../../../../shared/host/tasks/process-journal.ts';

const DISK_FULL_MS = 5000;
/** A fully read file is truncated at this size. */
const CUT_BYTES = 1 << 20;
/** At this size a file is truncated even with unread output, and the loss is logged. */
const FILE_BYTES_MAX = 8 << 20;
/** Longer lines are split. */
const LINE_BYTES_MAX = 16_384;
/** The limit per event-loop iteration, so that other tasks are not starved. */
const TURN = { bytes: 1 << 18, lines: 10_000 } as const;
/** When reading to the end, skip to the last lines after this many. */
const LINES_MAX = 200_000;
/** Output is batched for this long, and for less while there is a backlog. */
const GATHER_MS = 50;
const BUSY_MS = 10;

/** If more than `most` bytes are unread, only the last `keep` are read. */
type Share = { readonly most: number; readonly keep: number };
const SHARES = {
  running: { most: FILE_BYTES_MAX, keep: TURN.bytes },
  all: { most: FILE_BYTES_MAX, keep: FILE_BYTES_MAX },
  last: { most: TURN.bytes, keep: TURN.bytes },
} as const;

const STREAMS = ['stdout', 'stderr'] as const;
type Stream = LogRecord['stream'];
type Taken = { readonly lines: number; readonly isBehind: boolean };

export class Output {
  readonly #directory: string;
  readonly #journal: Journal;
  /** Offsets that a full disk did not take. */
  readonly #unsaved: Partial<Record<Stream, number | undefined>> = {};
  #watcher: FSWatcher | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(taskDirectory: string, journal: Journal) {
    this.#directory = join(taskDirectory, 'output');
    this.#journal = journal;
  }

  /** Opens the two files for a process to write to; the caller closes them. */
  open(): [stdout: number, stderr: number] {
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    const [out, error] = STREAMS.map((name) => openSync(this.#path(name), 'a', 0o600));
    return [out ?? -1, error ?? -1];
  }

  /** Starts collecting existing and new output. */
  collect(): void {
    if (this.#watcher !== undefined || !existsSync(this.#directory)) return;
    this.#watcher = watch(this.#directory, () => this.#soon());
    // The directory is removed with the task.
    this.#watcher.on('error', () => this.stop());
    this.#soon();
  }

  /** Reads all complete lines written so far. */
  takeNow(): void {
    if (!existsSync(this.#directory)) return;
    for (const stream of STREAMS) this.#takeAll(stream, false);
  }

  /** Call after the exit: reads the rest, including an unterminated line. */
  finish(): void {
    this.stop();
    if (existsSync(this.#directory)) for (const stream of STREAMS) this.#takeAll(stream, true);
    this.#journal.finish();
  }

  /** Pauses collection. */
  stop(): void {
    this.#watcher?.close();
    this.#watcher = undefined;
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #soon(afterMs: number = GATHER_MS): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      const behind = STREAMS.filter((one) => this.#take(one, false, SHARES.running).isBehind);
      if (behind.length > 0) this.#soon(BUSY_MS);
    }, afterMs);
  }

  #path(stream: Stream): string {
    return join(this.#directory, stream);
  }

  #takeAll(stream: Stream, toTheEnd: boolean): void {
    // Bounded, because the process may write faster than this reads.
    for (let lines = 0; lines < 2 * LINES_MAX;) {
      const share = lines < LINES_MAX ? SHARES.all : SHARES.last;
      const taken = this.#take(stream, toTheEnd, share);
      if (!taken.isBehind) return;
      lines += taken.lines;
    }
  }

  /** Moves one batch of lines into the journal, and truncates the file if necessary. */
  #take(stream: Stream, toTheEnd: boolean, share: Share): Taken {
    if (!existsSync(this.#path(stream))) return { lines: 0, isBehind: false };
    const file = openSync(this.#path(stream), 'r+');
    try {
      const before = this.#position(stream);
      const from = this.#skip(file, stream, before, share);
      const chunk = Buffer.allocUnsafe(TURN.bytes);
      const bytes = chunk.subarray(0, readSync(file, chunk, 0, TURN.bytes, from));
      const isBehind = bytes.length === TURN.bytes;
      const { lines, usedBytes } = cut(bytes, toTheEnd && !isBehind);
      this.#journal.append(stream, lines, Date.now());
      const after = this.#cutFile(file, stream, from + usedBytes);
      if (after !== before) this.#remember(stream, after);
      return { lines: lines.length, isBehind: isBehind || lines.length === TURN.lines };
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      // The lines stay in the process's file until there is space.
      if (this.#watcher !== undefined) this.#soon(DISK_FULL_MS);
      return { lines: 0, isBehind: false };
    } finally {
      closeSync(file);
    }
  }

  /** Returns the offset at which to continue. */
  #cutFile(file: number, stream: Stream, at: number): number {
    const { size } = fstatSync(file);
    const isRead = at === size && at >= CUT_BYTES;
    if (!isRead && (size <= FILE_BYTES_MAX || this.#watcher === undefined)) return at;
    ftruncateSync(file, 0);
    this.#leftOut(stream, size - at);
    return 0;
  }

  /** Skips an excessive backlog. */
  #skip(file: number, stream: Stream, from: number, { most, keep }: Share): number {
    const { size } = fstatSync(file);
    if (size - from <= most) return Math.min(from, size);
    this.#leftOut(stream, size - keep - from);
    return size - keep;
  }

  #leftOut(stream: Stream, bytes: number): void {
    if (bytes === 0) return;
    const note = Buffer.from(`[skein: ${bytes} bytes of output were dropped]`);
    this.#journal.append(stream, [note], Date.now());
  }

  #position(stream: Stream): number {
    const path = `${this.#path(stream)}.read`;
    return this.#unsaved[stream] ?? (existsSync(path) ? Number(readFileSync(path, 'utf8')) : 0);
  }

  #remember(stream: Stream, position: number): void {
    this.#unsaved[stream] = position;
    writeFileSync(`${this.#path(stream)}.read`, String(position), { mode: 0o600 });
    this.#unsaved[stream] = undefined;
  }
}

/** Splits off at most one batch of lines, without line ends. An incomplete line is left unless `toTheEnd`. */
function cut(
  bytes: Buffer,
  toTheEnd: boolean,
): { readonly lines: Buffer[]; readonly usedBytes: number } {
  const lines: Buffer[] = [];
  let at = 0;
  while (at < bytes.length && lines.length < TURN.lines) {
    const end = bytes.indexOf(0x0a, at);
    const lineEnd = end < 0 ? bytes.length : end;
    if (lineEnd - at > LINE_BYTES_MAX) {
      lines.push(bytes.subarray(at, at + LINE_BYTES_MAX));
      at += LINE_BYTES_MAX;
    } else if (end < 0 && !toTheEnd) {
      break;
    } else {
      lines.push(bytes.subarray(at, lineEnd));
      at = end < 0 ? lineEnd : end + 1;
    }
  }
  return { lines, usedBytes: at };
}
