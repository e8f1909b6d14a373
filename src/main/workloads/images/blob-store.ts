/** The blobs on this manager's disk. */
import { mkdir, open, readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ifExists, syncDirectory } from '../../../shared/host/files.ts';
import { codeOf, whyOf, isDiskFull } from '../../../shared/kit/why.ts';
import { type Blob, PARTIAL } from '../../../shared/lanes/images.ts';
import { IMAGE_STORE } from '../../../shared/model/images/stored-images.ts';
import type { Log } from '../../log.ts';
import { blobFileName, blobOfFileName } from './files.ts';
import { ImagesThread, isCorrupt, TransferError } from './thread.ts';

/** How long a blob of an unfinished push is kept. */
export const LEASE_MS = 60 * 60_000;

export type BlobStoreOptions = {
  readonly directory: string;
  /** A monotonic clock. */
  readonly nowMs: () => number;
  /** Called when a blob has turned out to be corrupt or missing. */
  readonly onLost: () => void;
  readonly log: Log;
};

export class BlobStore {
  readonly #options: BlobStoreOptions;
  readonly #thread: ImagesThread;
  readonly #blobs = new Map<string, Blob>();
  /** Until when a blob is kept although no image has it. */
  readonly #leases = new Map<string, number>();
  readonly #removals = new Map<string, Promise<void>>();
  readonly #verifications = new Map<string, Promise<void>>();
  #created: Promise<void> | undefined;

  constructor(options: BlobStoreOptions) {
    this.#options = options;
    this.#thread = new ImagesThread({ log: options.log });
  }

  get directory(): string {
    return this.#options.directory;
  }

  /** Leases every blob: a push that a restart has interrupted may resume. */
  async open(): Promise<void> {
    const names = (await ifExists(readdir(this.directory))) ?? [];
    for (const name of names) {
      const blob = blobOfFileName(name);
      if (blob !== undefined) this.#blobs.set(blob.digest, blob);
      else if (name.endsWith(PARTIAL)) await rm(join(this.directory, name), { force: true });
    }
    this.lease(this.#blobs.keys());
  }

  close(): Promise<void> {
    return this.#thread.stop();
  }

  get(digest: string): Blob | undefined {
    return this.#blobs.get(digest);
  }

  lease(digests: Iterable<string>): void {
    const untilMs = this.#options.nowMs() + LEASE_MS;
    for (const digest of digests) this.#leases.set(digest, untilMs);
  }

  release(digests: Iterable<string>): void {
    for (const digest of digests) this.#leases.delete(digest);
  }

  /** @throws TransferError, or the error of `chunks`. Nothing is stored then. */
  async write(blob: Blob, chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<void> {
    await (this.#created ??= this.#create());
    await this.#removals.get(blob.digest);
    try {
      await this.#thread.transfer(blob, chunks, { kind: 'file', path: this.#pathOf(blob) });
    } catch (error) {
      // The directory may have been removed.
      this.#created = undefined;
      throw error;
    }
    this.#blobs.set(blob.digest, blob);
  }

  /** The compressed bytes. */
  async *read(blob: Blob): AsyncGenerator<Uint8Array> {
    await using file = await open(this.#pathOf(blob), 'r').catch((error: unknown) => {
      if (codeOf(error) === 'ENOENT' && this.#blobs.delete(blob.digest)) this.#options.onLost();
      throw error;
    });
    for (;;) {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(IMAGE_STORE.chunkBytes));
      if (bytesRead === 0) return;
      yield buffer.subarray(0, bytesRead);
    }
  }

  /** Removes the blob if its file is corrupt. */
  verify(digest: string): Promise<void> {
    return this.#verifications.getOrInsertComputed(digest, () =>
      this.#verify(digest).finally(() => this.#verifications.delete(digest)),
    );
  }

  /** Removes the blobs that are neither wanted nor leased. */
  async sweep(wanted: ReadonlySet<string>): Promise<void> {
    const nowMs = this.#options.nowMs();
    for (const [digest, untilMs] of this.#leases) if (untilMs <= nowMs) this.#leases.delete(digest);
    const unused = [...this.#blobs.values()].filter(
      ({ digest }) => !wanted.has(digest) && !this.#leases.has(digest),
    );
    await Promise.all(unused.map((blob) => this.#remove(blob)));
  }

  async #verify(digest: string): Promise<void> {
    const blob = this.get(digest);
    if (blob === undefined) return;
    try {
      await this.#thread.transfer(blob, this.read(blob), { kind: 'none' });
    } catch (error) {
      if (!isCorrupt(error)) throw error;
      const fields = { file: this.#pathOf(blob), error: error.message };
      this.#options.log.warn(fields, 'removing a corrupt image blob');
      await this.#remove(blob);
      this.#options.onLost();
    }
  }

  #remove(blob: Blob): Promise<void> {
    const { digest } = blob;
    this.#blobs.delete(digest);
    const removal = rm(this.#pathOf(blob), { force: true });
    const forget = (): void => void this.#removals.delete(digest);
    this.#removals.set(digest, removal.then(forget, forget));
    return removal;
  }

  async #create(): Promise<void> {
    try {
      await mkdir(this.directory, { recursive: true, mode: 0o700 });
      await syncDirectory(dirname(this.directory));
      await syncDirectory(dirname(dirname(this.directory)));
    } catch (error) {
      this.#created = undefined;
      throw new TransferError({ kind: isDiskFull(error) ? 'full' : 'disk', text: whyOf(error) });
    }
  }

  #pathOf(blob: Blob): string {
    return join(this.directory, blobFileName(blob));
  }
}
