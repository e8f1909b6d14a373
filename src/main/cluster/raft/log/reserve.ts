/** Disk space that is set aside for a node's own writes: a file that is deleted when the disk is full (NODE41, PRV29). */
import { rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists } from '../../../../shared/host/files.ts';
import { hasRoom } from '../../../base/kit/disk-room.ts';
import type { Log } from '../../../log.ts';

const RESERVE_BYTES = 16 << 20;
const CHUNK_BYTES = 256 << 10;
/** With less free space, a manager would soon fail again. */
const START_BYTES = 4 << 20;
const RETRY_MS = 60_000;

export class Reserve {
  readonly #directory: string;
  readonly #path: string;
  readonly #log: Log;
  #filling: Promise<void> | undefined;
  #retry: NodeJS.Timeout | undefined;

  constructor(directory: string, log: Log) {
    this.#directory = directory;
    this.#path = join(directory, 'reserve');
    this.#log = log;
  }

  /** Creates the file in the background, as soon as that leaves at least as much space free. */
  start(): void {
    this.#filling = this.#fill().catch((error: unknown) => {
      this.#log.warn({ error, file: this.#path }, 'cannot reserve disk space');
    });
  }

  async stop(): Promise<void> {
    await this.#filling;
    clearTimeout(this.#retry);
  }

  /** Deletes the file if its space is needed. Returns whether a manager then has room to start. */
  async makeRoom(): Promise<boolean> {
    if (hasRoom(this.#directory, START_BYTES)) return true;
    if ((await ifExists(stat(this.#path))) === undefined) return false;
    await rm(this.#path);
    this.#log.warn({ file: this.#path }, 'the disk is full; using the reserved space');
    return hasRoom(this.#directory, START_BYTES);
  }

  async #fill(): Promise<void> {
    if ((await ifExists(stat(this.#path)))?.size === RESERVE_BYTES) return;
    if (!hasRoom(this.#directory, 2 * RESERVE_BYTES)) {
      this.#retry = setTimeout(() => this.start(), RETRY_MS).unref();
      return;
    }
    const chunk = Buffer.alloc(CHUNK_BYTES);
    const chunks = Array.from({ length: RESERVE_BYTES / CHUNK_BYTES }, () => chunk);
    await writeFile(this.#path, chunks, { mode: 0o600 });
  }
}
