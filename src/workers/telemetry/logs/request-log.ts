/**
 * A node's request log. It has its own files and size limit, in the format of task logs: each service counts as one
 * task, and so do the requests that no service received.
 */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import type { RequestBatch } from '../../../shared/lanes/request-batches.ts';
import { lineBytes, type LogLine } from '../../../shared/model/monitoring/stored-lines.ts';
import { LoggedTask } from '../../../shared/wire/gen/log_store.ts';
import { LogFiles, type LogFilesOptions } from './log-files.ts';
import type { Snapshot } from './scan.ts';

const BLOCK_BYTES = 256 << 10;
/** A shorter block waits this long, and is lost in a crash. */
const FLUSH_MS = 5000;
const LINE_END = 10;
/** Requests cannot be read again, so there is no position to resume from. */
const NO_CURSOR = [
  [0, 0],
  [0, 0],
] as const;

export type RequestLogOptions = LogFilesOptions & {
  readonly keepMs: () => number;
  readonly onLine: (line: LogLine) => void;
};

type Stream = {
  source: LoggedTask;
  lines: LogLine[];
  bytes: number;
  /** The requests in `lines`, including those that are only counted there. */
  requests: number;
  nextNumber: number;
  lastUs: number;
};

export class RequestLog {
  readonly files: LogFiles;
  /** Resolves when a crash of the last run is noted in the log. */
  readonly opened: Promise<void>;
  readonly #options: RequestLogOptions;
  /** Exists while requests are only in memory. */
  readonly #markerFile: string;
  readonly #streams = new Map<string, Stream>();
  #timer: NodeJS.Timeout | undefined;

  constructor(options: RequestLogOptions) {
    this.#options = options;
    this.files = new LogFiles(options, 'request logs');
    this.#markerFile = join(options.directory, 'unsaved');
    this.opened = this.#noteCrash().catch((error: unknown) =>
      options.warn({ error: whyOf(error) }, 'cannot read the request log'),
    );
  }

  add({ source, timesUs, lines, dropped }: RequestBatch): void {
    const stream = this.#streamOf(source);
    let from = 0;
    for (const timeUs of timesUs) {
      const to = lines.indexOf(LINE_END, from);
      this.#push(stream, timeUs, false, lines.subarray(from, to));
      from = to + 1;
    }
    stream.requests += timesUs.length + dropped;
    if (dropped > 0) this.#note(stream, `could not keep up; requests not logged: ${dropped}`);
    if (stream.bytes >= BLOCK_BYTES) this.#write(stream);
  }

  snapshot(): Snapshot {
    const pending = [...this.#streams.values()].map(({ lines }) => [...lines]);
    return { files: this.files.sizes(), pending };
  }

  async close(): Promise<void> {
    await this.opened;
    if (this.#timer !== undefined) this.#flush();
    clearTimeout(this.#timer);
  }

  async #noteCrash(): Promise<void> {
    if (!existsSync(this.#markerFile)) return;
    const sources = new Map([['', LoggedTask.create({})]]);
    for (const files of this.files.byService()) {
      const source = (await files.at(-1)?.summary())?.sample;
      if (source !== undefined) sources.set(source.serviceId, source);
    }
    const text = `restarted after a crash; the requests of the ${FLUSH_MS / 1000} seconds before it may be missing`;
    for (const source of sources.values()) this.#note(this.#streamOf(source), text);
  }

  #streamOf(source: LoggedTask): Stream {
    const empty = { source, lines: [], bytes: 0, requests: 0, nextNumber: 0, lastUs: 0 };
    const stream = this.#streams.getOrInsert(source.serviceId, empty);
    // A block belongs to one stack.
    if (!deepEqual(stream.source, source)) this.#write(stream);
    stream.source = source;
    return stream;
  }

  #note(stream: Stream, text: string): void {
    this.#push(stream, this.#options.nowMs() * 1000, true, Buffer.from(text));
  }

  #push(stream: Stream, atUs: number, stderr: boolean, data: Uint8Array): void {
    // Searches rely on times that never decrease.
    const timeUs = (stream.lastUs = Math.max(stream.lastUs, atUs));
    const line = { task: stream.source, timeUs, number: stream.nextNumber++, stderr, data };
    stream.lines.push(line);
    stream.bytes += lineBytes(line);
    this.#options.onLine(line);
    if (this.#timer !== undefined) return;
    this.#timer = setTimeout(() => this.#flush(), FLUSH_MS);
    this.#mark(true);
  }

  #flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (const [serviceId, stream] of this.#streams) {
      if (stream.lines.length === 0) this.#streams.delete(serviceId);
      else this.#write(stream);
    }
    this.#mark(this.#timer !== undefined);
  }

  #write(stream: Stream): void {
    const { source: task, lines, nextNumber, lastUs } = stream;
    if (lines.length === 0) return;
    const block = { task, lines, nextNumber, lastUs, cursor: NO_CURSOR, hasEnded: false };
    stream.lines = [];
    stream.bytes = 0;
    if (this.files.append(block, this.#options.keepMs())) stream.requests = 0;
    else this.#note(stream, `had a full or failed disk; requests not logged: ${stream.requests}`);
  }

  #mark(hasUnsaved: boolean): void {
    try {
      if (!hasUnsaved) return rmSync(this.#markerFile, { force: true });
      mkdirSync(this.#options.directory, { recursive: true, mode: 0o700 });
      writeFileSync(this.#markerFile, '', { mode: 0o600 });
    } catch (error) {
      this.files.failed(whyOf(error));
    }
  }
}
