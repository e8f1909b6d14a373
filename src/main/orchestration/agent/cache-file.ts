/** An encrypted file in the state directory that follows something in memory. The node works without it. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists, writeFileAtomic } from '../../../shared/host/files.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import type { Log } from '../../log.ts';
import { Cipher } from '../../cluster/raft/log/cipher.ts';

/** The pause after a write grows with the file, which bounds the average cost in a large cluster. */
const PAUSE = { minimumMs: 1000, bytesPerMs: 100 } as const;

export type CacheFileOptions = {
  readonly directory: string;
  readonly name: string;
  /** What the file holds, for the daemon log; by default routes. */
  readonly content?: string;
  readonly key: Uint8Array;
  readonly encode: () => Uint8Array;
  readonly log: Log;
};

export class CacheFile {
  readonly path: string;
  readonly #options: CacheFileOptions;
  readonly #cipher: Cipher;
  #isDirty = false;
  #isQueued = false;
  #isClosed = false;
  #hasFailed = false;
  #pause: NodeJS.Timeout | undefined;
  #writing: Promise<void> = Promise.resolve();

  constructor(options: CacheFileOptions) {
    this.path = join(options.directory, options.name);
    this.#options = options;
    this.#cipher = new Cipher(options.key);
  }

  /** Undefined if there is no file. Rejects if it cannot be read or decrypted. */
  async read(): Promise<Buffer | undefined> {
    const bytes = await ifExists(readFile(this.path));
    return bytes && this.#cipher.open(this.#options.name, bytes);
  }

  /** An urgent change is written at once, and any other after the pause. */
  changed(isUrgent: boolean): void {
    this.#isDirty = true;
    if (isUrgent || this.#pause === undefined) this.#queue();
  }

  /** Writes what has changed since the last write, and nothing after that. */
  async close(): Promise<void> {
    this.#queue();
    this.#isClosed = true;
    await this.#writing;
    clearTimeout(this.#pause);
  }

  /** One write runs at a time, and at most one waits. */
  #queue(): void {
    if (this.#isQueued || this.#isClosed) return;
    this.#isQueued = true;
    this.#writing = this.#writing.then(() => this.#write());
  }

  async #write(): Promise<void> {
    const { name, content = 'routes', encode, log } = this.#options;
    // The threads get a change before the disk does.
    await new Promise(setImmediate);
    this.#isQueued = false;
    if (!this.#isDirty) return;
    this.#isDirty = false;
    try {
      const bytes = this.#cipher.encrypt(name, encode());
      this.#pauseFor(PAUSE.minimumMs + bytes.length / PAUSE.bytesPerMs);
      await writeFileAtomic(this.path, bytes);
      this.#hasFailed = false;
    } catch (error) {
      this.#isDirty = true;
      const fields = { file: this.path, reason: whyOf(error) };
      if (!this.#hasFailed) log.warn(fields, `cannot save the ${content}; retrying`);
      this.#hasFailed = true;
    }
  }

  #pauseFor(ms: number): void {
    clearTimeout(this.#pause);
    this.#pause = setTimeout(() => {
      this.#pause = undefined;
      if (this.#isDirty) this.#queue();
    }, ms);
  }
}
