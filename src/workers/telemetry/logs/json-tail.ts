/**
 * Follows the files of Docker's `json-file` log driver. The engine's own reader stops at a truncation or at damaged
 * bytes, and skips rotated files, all without an error.
 */
import { type Stats, statSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { LogRecord } from '../../../shared/host/tasks/output.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type { JsonLog } from '../../../shared/lanes/telemetry.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { type Entry, JsonFile } from './json-file.ts';
import type { Gap, Reading } from './reading.ts';

/** With one file, the engine creates the next within this time after deleting the last. */
const REPLACED_WITHIN_MS = 1;

const statOf = (path: string): Stats | undefined => statSync(path, { throwIfNoEntry: false });

/** A terminal ends its lines with CR LF. */
const withoutReturn = (record: LogRecord): LogRecord =>
  record.goesOn !== true && record.data.at(-1) === 0x0d
    ? { ...record, data: record.data.subarray(0, -1) }
    : record;

export class JsonTail implements Disposable {
  readonly #log: JsonLog;
  readonly #hasTty: boolean;
  readonly #reading: Reading;
  /** The file that is being read, then the newer ones. An open file stays readable when the engine deletes it. */
  readonly #files: { readonly file: JsonFile; gapBefore: Gap | undefined }[] = [];
  #hasReachedSince = false;
  #gap: Gap | undefined;

  constructor(log: JsonLog, hasTty: boolean, reading: Reading) {
    this.#log = log;
    this.#hasTty = hasTty;
    this.#reading = reading;
  }

  /** Reads all that was written before the call. */
  async read(): Promise<void> {
    while (!this.#reading.signal.aborted) {
      // Look for newer files first: only a file that has a successor is complete.
      if (this.#files.length <= 1) this.#openNewer();
      const [current, next] = this.#files;
      if (current === undefined) return;
      this.#gap ??= current.gapBefore;
      current.gapBefore = undefined;
      const entries = current.file.read();
      for (const entry of entries) this.#take(entry);
      if (entries.length > 0) await nextTurn();
      else if (next === undefined) return;
      else {
        if (current.file.hasRest) this.#gap ??= 'damaged';
        this.#files.shift()?.file.close();
      }
    }
  }

  /** Reports a gap at the end of a log that is complete. */
  finish(): void {
    if (this.#files[0]?.file.hasRest === true) this.#gap ??= 'damaged';
    if (this.#gap !== undefined) this.#reading.gap(this.#gap);
  }

  [Symbol.dispose](): void {
    for (const { file } of this.#files.splice(0)) file.close();
  }

  #take(entry: Entry): void {
    if (typeof entry === 'string') {
      this.#gap ??= entry;
      return;
    }
    const { sinceMs, gap, take } = this.#reading;
    this.#hasReachedSince ||= millisOf(entry.timestamp) >= sinceMs;
    if (this.#hasReachedSince) {
      if (this.#gap !== undefined) gap(this.#gap);
      take(this.#hasTty ? withoutReturn(entry) : entry);
    }
    this.#gap = undefined;
  }

  #openNewer(): void {
    const { path, filesMax } = this.#log;
    const last = this.#files[0]?.file;
    const lastInode = last?.stats.ino;
    if (last !== undefined && statOf(path)?.ino === lastInode) return;
    const { files, reachesLast } = this.#openAfter(lastInode);
    const [oldest] = files;
    if (oldest === undefined) return;
    const isComplete =
      last === undefined
        ? filesMax === 1 || files.length < filesMax
        : reachesLast ||
          (filesMax === 1 && oldest.stats.birthtimeMs <= last.stats.ctimeMs + REPLACED_WITHIN_MS);
    for (const file of files) {
      this.#files.push({ file, gapBefore: file === oldest && !isComplete ? 'rotated' : undefined });
    }
    if (last === undefined) for (const file of files) file.seek(this.#reading.sinceMs);
  }

  /** Opens the files that are newer than this one, oldest first. It starts again if the engine rotates them meanwhile. */
  #openAfter(inode: number | undefined): { files: JsonFile[]; reachesLast: boolean } {
    for (;;) {
      using opened = new DisposableStack();
      const listed = this.#list();
      const at = listed.findIndex(({ ino }) => ino === inode);
      try {
        const files = listed
          .slice(at + 1)
          .map(({ path }) => opened.adopt(new JsonFile(path), (file) => file.close()));
        if (!deepEqual(listed, this.#list())) continue;
        opened.move();
        return { files, reachesLast: at >= 0 };
      } catch (error) {
        if (!(error instanceof Error && 'code' in error && error.code === 'ENOENT')) throw error;
      }
    }
  }

  /** The files, oldest first. During a rotation one number is unused. */
  #list(): { path: string; ino: number }[] {
    const files = [];
    for (let number = 0; number < this.#log.filesMax && number <= files.length + 1; number++) {
      const path = number === 0 ? this.#log.path : `${this.#log.path}.${number}`;
      const stats = statOf(path);
      if (stats !== undefined) files.unshift({ path, ino: stats.ino });
    }
    return files;
  }
}
