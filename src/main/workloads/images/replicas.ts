/** Copies blobs between managers, so that each has every stored image and nothing else. */
import { whyOf } from '../../../shared/kit/why.ts';
import type { Blob } from '../../../shared/lanes/images.ts';
import { FREE_SPACE_ADVICE, PRUNE_STORE_ADVICE } from '../../../shared/model/nodes/disk-space.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import { Code, hasCode, RpcError } from '../../../shared/rpc/errors.ts';
import type { ListCompleteImagesResponse } from '../../../shared/wire/gen/images.ts';
import type { BlobStore } from './blob-store.ts';
import type { ImagesContext } from './context.ts';
import { hasUnusedImages } from './retention.ts';
import { blobsOf, digestsOf, imageRecords } from './stored.ts';
import { type Dial, firstAnswer, openBlob, reportCorrupt } from './sources.ts';
import { isCorrupt, TransferError } from './thread.ts';

const ASK_MS = 2000;
const SYNC_MS = 60 * 60_000;

type Peer = { readonly nodeId: string; readonly dial: Dial };

export type Copies = {
  readonly managers: number;
  /** By node ID, the digests of the images that each manager that has answered has. */
  readonly held: ReadonlyMap<string, ReadonlySet<string>>;
  readonly warnings: readonly string[];
};

export class Replicas {
  readonly #context: ImagesContext;
  readonly #blobs: BlobStore;
  readonly #signal: AbortSignal;
  readonly #fetches = new Map<string, Promise<Blob>>();
  #catchUpError = '';

  constructor(context: ImagesContext, blobs: BlobStore, signal: AbortSignal) {
    this.#context = context;
    this.#blobs = blobs;
    this.#signal = signal;
  }

  /** Writes a blob to this manager's disk. @throws RpcError for the user */
  async write(blob: Blob, chunks: Parameters<BlobStore['write']>[1]): Promise<void> {
    try {
      await this.#blobs.write(blob, chunks);
    } catch (error) {
      throw error instanceof TransferError ? this.#refusal(blob, error) : error;
    }
  }

  /** The blob, copied from another manager if this one lacks it. @throws RpcError */
  async obtain(digest: string): Promise<Blob> {
    return (
      this.#blobs.get(digest) ??
      (await this.#fetches.getOrInsertComputed(digest, () =>
        this.#fetch(digest).finally(() => this.#fetches.delete(digest)),
      ))
    );
  }

  /** Resolves when a majority has the blobs, which this manager has. The others keep copying. */
  async replicate(image: string, digests: readonly string[]): Promise<void> {
    const peers = this.#peers();
    const needed = Math.floor((peers.length + 1) / 2);
    if (needed === 0) return;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const failures: string[] = [];
    let synced = 0;
    const sync = async ({ nodeId, dial }: Peer): Promise<void> => {
      try {
        using channel = dial();
        const options = { signal: AbortSignal.any([this.#signal]), timeoutMs: SYNC_MS };
        await channel.service('ImageBlobs').Sync({ image, digests }, options);
        if ((synced += 1) >= needed) resolve();
      } catch (error) {
        failures.push(`${this.#context.nameOf(nodeId)}: ${whyOf(error)}`);
        if (peers.length - failures.length >= needed) return;
        const text = `cannot store the image on ${needed + 1} of the ${peers.length + 1} managers: ${failures.join('; ')}`;
        const isFull = hasCode(error, Code.RESOURCE_EXHAUSTED);
        reject(new RpcError(isFull ? Code.RESOURCE_EXHAUSTED : Code.UNAVAILABLE, text));
      }
    };
    for (const peer of peers) void sync(peer);
    await promise;
  }

  complete(): ListCompleteImagesResponse {
    const digests = this.#context.store
      .view(imageRecords)
      .filter((record) => blobsOf([record]).every(({ digest }) => this.#blobs.get(digest)))
      .map(({ digest }) => digest);
    return { digests, error: this.#catchUpError };
  }

  async copies(): Promise<Copies> {
    const { nodeId: self, nameOf } = this.#context;
    const peers = this.#peers();
    const held = new Map<string, ReadonlySet<string>>();
    const warnings: string[] = [];
    const note = (nodeId: string, { digests, error }: ListCompleteImagesResponse): void => {
      held.set(nodeId, new Set(digests));
      if (error !== '') warnings.push(`manager ${nameOf(nodeId)} lacks images: ${error}`);
    };
    note(self, this.complete());
    const ask = async ({ nodeId, dial }: Peer): Promise<void> => {
      try {
        using channel = dial();
        note(nodeId, await channel.service('ImageBlobs').ListComplete({}, { timeoutMs: ASK_MS }));
      } catch (error) {
        warnings.push(`cannot ask manager ${nameOf(nodeId)} for its images: ${whyOf(error)}`);
      }
    };
    await Promise.all(peers.map(ask));
    return { managers: peers.length + 1, held, warnings: warnings.toSorted() };
  }

  /** Removes the blobs of no image, and copies the missing ones. Returns whether none is missing now. */
  async reconcile(): Promise<boolean> {
    // A manager that is behind would take the blobs of a new image for garbage.
    await this.#context.confirmRead(this.#signal);
    await this.#blobs.sweep(new Set(this.#wanted()));
    return await this.#catchUp();
  }

  /** A manager that does not answer holds nothing up: it must be possible to remove a dead one. */
  async prepareRemoval(nodeId: string): Promise<void> {
    if (await this.#catchUp()) return;
    const { held, warnings } = await this.copies();
    const elsewhere = new Set([...held].flatMap(([id, own]) => (id === nodeId ? [] : [...own])));
    if (held.get(nodeId)?.isSubsetOf(elsewhere) ?? true) return;
    const name = this.#context.nameOf(nodeId);
    throw new Error(`manager ${name} has the only copy of an image; ${warnings.join('; ')}`);
  }

  /** Copies the missing blobs. Returns whether none is missing now. */
  async #catchUp(): Promise<boolean> {
    const { log } = this.#context;
    let failure = '';
    for (const digest of this.#wanted()) {
      this.#signal.throwIfAborted();
      await this.obtain(digest).catch((error: unknown) => (failure ||= whyOf(error)));
    }
    if (failure !== '' && this.#catchUpError === '' && !this.#signal.aborted) {
      log.warn({ error: failure }, 'cannot copy stored images to this manager; retrying');
    }
    this.#catchUpError = failure;
    return failure === '';
  }

  #wanted(): string[] {
    return digestsOf(blobsOf(this.#context.store.view(imageRecords)));
  }

  /** A manager that is a Docker Engine stores no images, and does not count. */
  #peers(): Peer[] {
    const { members, nodeId: self, connect, store } = this.#context;
    return members()
      .filter(({ nodeId }) => {
        const node = store.view((view) => view.nodes.get(nodeId));
        return nodeId !== self && (node === undefined || !isEngineNode(node));
      })
      .map(({ nodeId, addr }) => ({ nodeId, dial: () => connect(addr) }));
  }

  async #fetch(digest: string): Promise<Blob> {
    const dials = new Set(this.#peers().map(({ dial }) => dial));
    let cause = '';
    while (dials.size > 0) {
      using source = await firstAnswer(
        [...dials],
        (channel) => openBlob(channel.service('ImageBlobs').Fetch({ digest })),
        this.#signal,
      ).catch((error: unknown) => {
        if (!(error instanceof RpcError)) throw error;
        if (error.code !== Code.NOT_FOUND) cause ||= ` (${error.message})`;
        return undefined;
      });
      if (source === undefined) break;
      const blob = { digest, size: source.answer.blob.size };
      try {
        await this.write(blob, source.answer.chunks);
        return blob;
      } catch (error) {
        if (!(error instanceof RpcError) || error.code === Code.RESOURCE_EXHAUSTED) throw error;
        cause = ` (${error.message})`;
        dials.delete(source.dial);
        if (isCorrupt(error.cause)) this.#report(source.dial, digest);
      }
    }
    throw new RpcError(
      Code.NOT_FOUND,
      `no reachable manager has blob ${digest}${cause}; push the image again`,
    );
  }

  #report(dial: Dial, digest: string): void {
    reportCorrupt(dial, digest, this.#signal).catch((error: unknown) =>
      this.#context.log.warn({ error, digest }, 'cannot report a corrupt image blob'),
    );
  }

  #refusal({ digest }: Blob, cause: TransferError): RpcError {
    const { nameOf, nodeId, store } = this.#context;
    const text = `cannot store blob ${digest}`;
    if (cause.kind === 'corrupt' || cause.kind === 'aborted') {
      const code = cause.kind === 'corrupt' ? Code.INVALID_ARGUMENT : Code.UNAVAILABLE;
      return new RpcError(code, `${text}: ${cause.message}`, { cause });
    }
    const where = `in ${this.#blobs.directory} on manager ${nameOf(nodeId)}`;
    const advice = store.view(hasUnusedImages) ? PRUNE_STORE_ADVICE : FREE_SPACE_ADVICE;
    const fix = cause.kind === 'full' ? `; ${advice}` : '';
    return new RpcError(Code.RESOURCE_EXHAUSTED, `${text} ${where}: ${cause.message}${fix}`);
  }
}
