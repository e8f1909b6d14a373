/** A manager's image store and the copying of its blobs. `component.ts` loads it when it is first needed. */
import { WakeFlag } from '../../base/kit/wake-flag.ts';
import type { Handlers } from '../../cluster/rpc/service.ts';
import type { Change } from '../../cluster/store/transaction.ts';
import { imageBlobsHandlers, taskImagesHandlers } from './blob-handlers.ts';
import { BlobStore } from './blob-store.ts';
import { Catalog } from './service.ts';
import type { ImagesContext } from './context.ts';
import { blobsOf, digestsOf, imageRecords, IMAGES } from './stored.ts';
import { Replicas } from './replicas.ts';

const EVERY_MS = { complete: 10 * 60_000, behind: 5000 } as const;

export class ImageStore {
  readonly Images: Catalog;
  readonly ImageBlobs: Handlers<'ImageBlobs'>;
  readonly TaskImages: Handlers<'TaskImages'>;
  readonly #context: ImagesContext;
  readonly #stopping = new AbortController();
  readonly #blobs: BlobStore;
  readonly #replicas: Replicas;
  readonly #changed = new WakeFlag();
  #copying: Promise<void> | undefined;

  constructor(context: ImagesContext) {
    const { directory, log } = context;
    const onLost = (): void => this.#changed.set();
    this.#context = context;
    this.#blobs = new BlobStore({ directory, nowMs: () => performance.now(), onLost, log });
    this.#replicas = new Replicas(context, this.#blobs, this.#stopping.signal);
    this.Images = new Catalog(context, this.#blobs, this.#replicas);
    this.ImageBlobs = imageBlobsHandlers(context, this.#blobs, this.#replicas);
    this.TaskImages = taskImagesHandlers(context, this.#blobs, this.#replicas);
  }

  async start(): Promise<void> {
    await this.#blobs.open();
    this.#blobs.release(digestsOf(blobsOf(this.#context.store.view(imageRecords))));
    this.#copying = this.#copy(this.#stopping.signal);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all([this.#blobs.close(), this.#copying]);
  }

  onChange(change: Change): void {
    const record = IMAGES.of(change)?.value;
    if (record === undefined) return;
    if (change.action !== 'remove') this.#blobs.release(digestsOf(blobsOf([record])));
    this.#changed.set();
  }

  prepareRemoval(nodeId: string): Promise<void> {
    return this.#replicas.prepareRemoval(nodeId);
  }

  /** Runs on followers too, so it is not a controller. */
  async #copy(signal: AbortSignal): Promise<void> {
    let hasFailed = false;
    while (!signal.aborted) {
      let isComplete = false;
      try {
        isComplete = await this.#replicas.reconcile();
        hasFailed = false;
      } catch (error) {
        if (!hasFailed && !signal.aborted)
          this.#context.log.warn({ error }, 'cannot synchronize stored images; retrying');
        hasFailed = true;
      }
      using _ = setTimeout(() => this.#changed.set(), EVERY_MS[isComplete ? 'complete' : 'behind']);
      // It rejects only with the signal's reason.
      await this.#changed.next(signal).catch(() => undefined);
    }
  }
}
