/** One search. Its reader pulls pages, so a reader that stops costs only what is already in memory. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  compareLines,
  lineBytes,
  lineFilter,
  type LogLine,
  packLines,
  taskFilter,
} from '../../../shared/model/monitoring/stored-lines.ts';
import {
  type LogNote,
  type SearchLogsRequest,
  SearchLogsResponse,
} from '../../../shared/wire/gen/log_store.ts';
import { Scan, type Snapshot } from './scan.ts';

const PAGE_BYTES = 128 << 10;
/** A page is sent after this time even if it is empty: it shows the manager that the node is working. */
const PAGE_MS = 250;
/** Tasks' logs are read between turns of this length. */
const TURN_MS = 10;
/** New lines that may wait for a slow reader. Further ones are skipped and counted. */
export const LIVE_BYTES_MAX = 8 << 20;

export type Page = { readonly response: SearchLogsResponse; readonly isLast: boolean };

/** The manager puts "node NAME" before the text. */
const note = (text: string): LogNote => ({ nodeId: '', text });

export class Search {
  readonly of: 'tasks' | 'requests';
  readonly #request: SearchLogsRequest;
  readonly #wantsTask: ReturnType<typeof taskFilter>;
  readonly #wantsLine: ReturnType<typeof lineFilter>;
  /** Undefined when the past was sent. */
  #past: { readonly snapshot: Snapshot; scan: Scan } | undefined;
  /** While walking backward to the start of the tail: how many lines are still to pass. */
  #toPass: number;
  /** The first line of the tail. */
  #first: LogLine | undefined;
  #live: LogLine[] = [];
  #liveBytes = 0;
  #skipped = 0;
  #arrived: (() => void) | undefined;
  #isClosed = false;
  readonly #notes: LogNote[];

  constructor(request: SearchLogsRequest, all: Snapshot, problem: string | undefined) {
    this.of = request.requests === undefined ? 'tasks' : 'requests';
    this.#request = request;
    this.#wantsTask = taskFilter(request.selector);
    this.#wantsLine = lineFilter(request);
    this.#toPass = request.hasTail ? request.tail : 0;
    const snapshot = request.hasTail && request.tail === 0 ? { files: [], pending: [] } : all;
    const scan = new Scan(snapshot, request, this.#toPass > 0 ? 'backward' : 'forward');
    this.#past = { snapshot, scan };
    this.#notes = problem === undefined ? [] : [note(`cannot store logs: ${problem}`)];
  }

  get heldBytes(): number {
    return (this.#past?.scan.heldBytes ?? 0) + this.#liveBytes;
  }

  /** A line that was read after the snapshot. */
  offer(line: LogLine): void {
    if (!this.#request.follow || !this.#wantsTask(line.task) || !this.#wantsLine(line)) return;
    if (this.#liveBytes >= LIVE_BYTES_MAX) {
      this.#skipped += 1;
      return;
    }
    this.#live.push(line);
    this.#liveBytes += lineBytes(line);
    this.#arrived?.();
  }

  close(): void {
    this.#isClosed = true;
    this.#arrived?.();
  }

  async next(): Promise<Page> {
    const wasPast = this.#past !== undefined;
    const lines = wasPast ? await this.#pastLines() : await this.#liveLines();
    const endOfPast = wasPast && this.#past === undefined;
    const notes = this.#notes.splice(0);
    return {
      response: SearchLogsResponse.create({ ...packLines(lines), notes, endOfPast }),
      isLast: endOfPast && !this.#request.follow,
    };
  }

  async #pastLines(): Promise<LogLine[]> {
    const lines: LogLine[] = [];
    const endMs = performance.now() + PAGE_MS;
    let turnEndMs = performance.now() + TURN_MS;
    for (let bytes = 0; this.#past !== undefined && bytes < PAGE_BYTES && !this.#isClosed;) {
      const step = this.#past.scan.step();
      if (step instanceof Promise) {
        await step;
        if (performance.now() < turnEndMs) continue;
        await nextTurn();
        if (performance.now() > endMs) break;
        turnEndMs = performance.now() + TURN_MS;
      } else if (this.#toPass > 0) this.#pass(this.#past, step);
      else if (step === undefined) this.#endPast(this.#past.scan);
      else if (this.#first === undefined || compareLines(step, this.#first) >= 0) {
        lines.push(step);
        bytes += lineBytes(step);
      }
    }
    return lines;
  }

  /** Counts a line of the backward walk, and turns around at the start of the tail. */
  #pass(past: { readonly snapshot: Snapshot; scan: Scan }, line: LogLine | undefined): void {
    if (this.of === 'requests' && line?.stderr === true) return;
    this.#toPass = line === undefined ? 0 : this.#toPass - 1;
    if (this.#toPass > 0) return;
    this.#first = line;
    const sinceUs = line?.timeUs ?? this.#request.sinceUs;
    past.scan = new Scan(past.snapshot, { ...this.#request, sinceUs }, 'forward');
  }

  #endPast({ damagedBlocks }: Scan): void {
    this.#past = undefined;
    if (damagedBlocks === 0) return;
    this.#notes.push(note(`has damaged log files; blocks of lines skipped: ${damagedBlocks}`));
  }

  async #liveLines(): Promise<LogLine[]> {
    if (this.#live.length === 0 && !this.#isClosed) {
      await new Promise<void>((resolve) => (this.#arrived = resolve));
      this.#arrived = undefined;
      await nextTurn();
    }
    let [count, bytes] = [0, 0];
    for (const line of this.#live) {
      if (bytes >= PAGE_BYTES) break;
      count += 1;
      bytes += lineBytes(line);
    }
    this.#liveBytes -= bytes;
    if (this.#skipped > 0) {
      this.#notes.push(
        note(`skipped ${this.#skipped} new lines, because they were read too slowly`),
      );
      this.#skipped = 0;
    }
    return this.#live.splice(0, count);
  }
}
