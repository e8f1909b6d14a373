/**
 * Walks the stored lines that match a search in time order, forward or backward. Files and blocks are opened
 * only when the walk reaches their time.
 */
import { Heap } from '../../../shared/kit/heap.ts';
import {
  compareLines,
  lineBytes,
  lineFilter,
  type LogLine,
  taskFilter,
} from '../../../shared/model/monitoring/stored-lines.ts';
import type { SearchLogsRequest, StoredLogSelector } from '../../../shared/wire/gen/log_store.ts';
import { type BlockHeader, taskKeyOf } from './block.ts';
import type { FileSummary, LogFile } from './log-file.ts';

/** The store at one moment. */
export type Snapshot = {
  readonly files: readonly { readonly file: LogFile; readonly sizeBytes: number }[];
  /** For each task, the lines that are in no file. */
  readonly pending: readonly (readonly LogLine[])[];
};

type Span = { readonly firstUs: number; readonly lastUs: number };

type Entry =
  | {
      readonly timeUs: number;
      readonly line?: undefined;
      readonly open: () => Promise<void> | void;
    }
  /** `rest` holds the block's other lines, the next one last. */
  | {
      readonly timeUs: number;
      readonly line: LogLine;
      readonly rest: LogLine[];
      readonly bytes: number;
    };

/** Roughly what an unopened block occupies in memory. */
const HEADER_BYTES = 256;

/** For a file, which of its blocks can match, by their task key; undefined when none can. */
export function blockFilter(
  selector: StoredLogSelector,
): (summary: FileSummary) => ((taskKey: number) => boolean) | undefined {
  const { references, stack } = selector;
  const keys = new Set(references.map(taskKeyOf));
  return ({ sample, taskKeys }) => {
    if (sample === undefined || (stack !== '' && stack !== sample.stack)) return undefined;
    const { serviceId, serviceName } = sample;
    const namesService = (each: string): boolean =>
      each === serviceId || each === serviceName || each.startsWith(`${serviceName}.`);
    if (references.length === 0 || references.some(namesService)) return () => true;
    return keys.isDisjointFrom(taskKeys) ? undefined : (taskKey) => keys.has(taskKey);
  };
}

export class Scan {
  heldBytes = 0;
  damagedBlocks = 0;
  readonly #request: SearchLogsRequest;
  readonly #sign: 1 | -1;
  readonly #heap: Heap<Entry>;
  readonly #wantsTask: ReturnType<typeof taskFilter>;
  readonly #wantsLine: ReturnType<typeof lineFilter>;

  constructor(snapshot: Snapshot, request: SearchLogsRequest, direction: 'forward' | 'backward') {
    const sign = (this.#sign = direction === 'forward' ? 1 : -1);
    this.#request = request;
    this.#wantsTask = taskFilter(request.selector);
    this.#wantsLine = lineFilter(request);
    // At the same time, whatever is unopened comes first: it may hold an earlier line.
    this.#heap = new Heap((a, b) =>
      a.line !== undefined && b.line !== undefined
        ? sign * compareLines(a.line, b.line)
        : sign * (a.timeUs - b.timeUs) || (a.line ? 1 : 0) - (b.line ? 1 : 0),
    );
    for (const lines of snapshot.pending) this.#addLines(lines);
    const blocksOf = blockFilter(request.selector);
    for (const { file, sizeBytes } of snapshot.files) {
      const open = async (): Promise<void> => {
        const summary = await file.summary();
        const wants = blocksOf(summary);
        if (wants) this.#addSpan(summary, () => this.#openFile(file, sizeBytes, wants));
      };
      this.#heap.push({ timeUs: sign === 1 ? -1 : Number.MAX_SAFE_INTEGER, open });
    }
  }

  /** Does one step: returns the next line, or the work of opening something, or undefined at the end. */
  step(): LogLine | Promise<void> | undefined {
    const entry = this.#heap.pop();
    if (entry === undefined) return undefined;
    if (entry.line === undefined) return Promise.resolve(entry.open());
    this.#addRest(entry.rest, entry.bytes);
    return entry.line;
  }

  #addSpan({ firstUs, lastUs }: Span, open: () => Promise<void> | void): void {
    const { sinceUs, untilUs } = this.#request;
    if (lastUs < sinceUs || (untilUs > 0 && firstUs > untilUs)) return;
    this.heldBytes += HEADER_BYTES;
    this.#heap.push({
      timeUs: this.#sign === 1 ? firstUs : lastUs,
      open: () => {
        this.heldBytes -= HEADER_BYTES;
        return open();
      },
    });
  }

  async #openFile(file: LogFile, sizeBytes: number, wants: (key: number) => boolean) {
    for (const header of await file.headers(sizeBytes)) {
      if (wants(header.taskKey)) this.#addSpan(header, () => this.#openBlock(file, header));
    }
  }

  #openBlock(file: LogFile, header: BlockHeader): void {
    const block = file.read(header);
    if (block === 'damaged') this.damagedBlocks += 1;
    else if (block !== 'deleted') this.#addLines(block.lines);
  }

  #addLines(lines: readonly LogLine[]): void {
    if (lines[0] === undefined || !this.#wantsTask(lines[0].task)) return;
    const wanted = lines.filter(this.#wantsLine);
    // The lines share one buffer, which lives until the last of them is gone.
    const bytes = lines.reduce((sum, line) => sum + lineBytes(line), 0);
    this.heldBytes += bytes;
    this.#addRest(this.#sign === 1 ? wanted.toReversed() : wanted, bytes);
  }

  #addRest(rest: LogLine[], bytes: number): void {
    const line = rest.pop();
    if (line === undefined) this.heldBytes -= bytes;
    else this.#heap.push({ timeUs: line.timeUs, line, rest, bytes });
  }
}
