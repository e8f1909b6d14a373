/** One file of the log store. It holds blocks of one service, and may be deleted while it is read. */
import { appendFileSync, closeSync, openSync, readSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { LoggedTask } from '../../../shared/wire/gen/log_store.ts';
import { type Block, type BlockCodec, type BlockHeader, headersIn, taskKeyOf } from './block.ts';

/** What a search needs to know to skip a file. */
export type FileSummary = {
  /** Any task of the file, for its service's names. Undefined when no block can be decrypted. */
  sample: LoggedTask | undefined;
  firstUs: number;
  lastUs: number;
  readonly taskKeys: Set<number>;
};

const emptySummary = (): FileSummary => ({
  sample: undefined,
  firstUs: Infinity,
  lastUs: 0,
  taskKeys: new Set(),
});

export const isMissing = (error: unknown): boolean =>
  error instanceof Error && 'code' in error && error.code === 'ENOENT';

/** A file that has another key is recognized after this many blocks. */
const SAMPLE_TRIES = 64;

export class LogFile {
  readonly path: string;
  sizeBytes: number;
  writtenMs: number;
  readonly #codec: BlockCodec;
  /** Of the blocks that this process has appended. */
  readonly #appended = emptySummary();
  #summary: Promise<FileSummary> | undefined;

  /** Only a new file, with size 0, is appended to: an existing one may end in a torn block. */
  constructor(path: string, codec: BlockCodec, sizeBytes: number, writtenMs: number) {
    this.path = path;
    this.#codec = codec;
    this.sizeBytes = sizeBytes;
    this.writtenMs = writtenMs;
    if (sizeBytes === 0) this.#summary = Promise.resolve(this.#appended);
  }

  append(block: Block, bytes: Buffer, nowMs: number): void {
    appendFileSync(this.path, bytes, { mode: 0o600 });
    this.sizeBytes += bytes.length;
    this.writtenMs = nowMs;
    const summary = this.#appended;
    summary.sample = block.task;
    summary.firstUs = Math.min(summary.firstUs, block.lines[0]?.timeUs ?? block.lastUs);
    summary.lastUs = Math.max(summary.lastUs, block.lastUs);
    summary.taskKeys.add(taskKeyOf(block.task.taskId));
  }

  /** Reads the file the first time. */
  summary(): Promise<FileSummary> {
    return (this.#summary ??= this.#summarize().catch((error: unknown) => {
      this.#summary = undefined;
      throw error;
    }));
  }

  /** The blocks within the first `sizeBytes`. */
  async headers(sizeBytes: number = this.sizeBytes): Promise<BlockHeader[]> {
    try {
      return headersIn((await readFile(this.path)).subarray(0, sizeBytes));
    } catch (error) {
      if (isMissing(error)) return [];
      throw error;
    }
  }

  read({ offset, length }: BlockHeader): Block | 'damaged' | 'deleted' {
    let file: number;
    try {
      file = openSync(this.path, 'r');
    } catch (error) {
      if (isMissing(error)) return 'deleted';
      throw error;
    }
    try {
      const bytes = Buffer.allocUnsafe(length);
      const count = readSync(file, bytes, 0, length, offset);
      return this.#codec.decode(bytes.subarray(0, count)) ?? 'damaged';
    } finally {
      closeSync(file);
    }
  }

  async #summarize(): Promise<FileSummary> {
    const summary = emptySummary();
    for (const [index, header] of (await this.headers()).entries()) {
      summary.firstUs = Math.min(summary.firstUs, header.firstUs);
      summary.lastUs = Math.max(summary.lastUs, header.lastUs);
      summary.taskKeys.add(header.taskKey);
      if (summary.sample !== undefined || index >= SAMPLE_TRIES) continue;
      const block = this.read(header);
      if (typeof block !== 'string') summary.sample = block.task;
    }
    return summary;
  }
}
