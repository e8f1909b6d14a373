/** The image store as a component of every manager. A cluster without stored images loads nothing more. */
import { existsSync } from 'node:fs';
import { whyOf } from '../../../shared/kit/why.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { stopping } from '../../../shared/rpc/unavailable.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import type { Job, JobTerm } from '../../cluster/store/controller.ts';
import type { ImagesContext } from './context.ts';
import { ImagesController } from './controller.ts';
import type { ImageStore } from './image-store.ts';
import { imageRecords, IMAGES } from './stored.ts';
import { IGNORE_TASKS } from '../../cluster/store/interest.ts';

/** Also notices records that arrived in a snapshot, and retries a store that could not be opened. */
const CHECK_MS = 30_000;

export class ImagesComponent {
  readonly name = 'image store';
  readonly services: readonly Implementation[];
  readonly #context: ImagesContext;
  readonly #watches = new DisposableStack();
  #loading: Promise<ImageStore> | undefined;
  #store: ImageStore | undefined;
  #controller: ImagesController | undefined;

  constructor(context: ImagesContext) {
    this.#context = context;
    this.services = (['Images', 'ImageBlobs', 'TaskImages'] as const).map((service) => {
      const handlers = Object.keys(SERVICES[service]).map((method) => [
        method,
        async (...call: unknown[]): Promise<unknown> => {
          const loaded = (await this.#load())[service];
          return Reflect.apply(Reflect.get(loaded, method), loaded, call);
        },
      ]);
      return implement(service, Object.fromEntries(handlers));
    });
  }

  start(): void {
    const { store } = this.#context;
    this.#watches.use(setInterval(() => this.#loadIfUsed(), CHECK_MS));
    this.#watches.defer(
      store.watch(({ changes }) => {
        for (const change of changes) {
          if (change.kind !== 'resource') continue;
          if (this.#store !== undefined) this.#store.onChange(change);
          else if (IMAGES.of(change) !== undefined) this.#loadIfUsed();
        }
      }, IGNORE_TASKS),
    );
    this.#loadIfUsed();
  }

  async stop(): Promise<void> {
    this.#watches.dispose();
    // The caller has received the error.
    await this.#loading?.catch(() => undefined);
    await this.#store?.stop();
  }

  job(term: JobTerm): Job {
    const isOpen = (): boolean => this.#store !== undefined;
    return (this.#controller = new ImagesController(term, { ...this.#context, isOpen }));
  }

  /** Copies the missing blobs before a manager leaves. @throws Error if it would take an image's last copy along */
  async prepareRemoval(nodeId: string): Promise<void> {
    // A new manager may have got the records in a snapshot, and not have opened the store yet.
    if (this.#context.store.view(imageRecords).length === 0) return;
    await (await this.#load()).prepareRemoval(nodeId);
  }

  companionsChanged(): void {
    this.#controller?.checkLabels();
  }

  #loadIfUsed(): void {
    const { store, directory, log } = this.#context;
    if (this.#loading !== undefined) return;
    if (store.view(imageRecords).length === 0 && !existsSync(directory)) return;
    this.#load().catch((error: unknown) => log.warn({ error }, 'cannot open the image store'));
  }

  #load(): Promise<ImageStore> {
    if (this.#watches.disposed) return Promise.reject(stopping());
    return (this.#loading ??= this.#open());
  }

  async #open(): Promise<ImageStore> {
    const store = new (await import('./image-store.ts')).ImageStore(this.#context);
    try {
      await store.start();
    } catch (error) {
      this.#loading = undefined;
      const text = `cannot read ${this.#context.directory}: ${whyOf(error)}`;
      throw new RpcError(Code.FAILED_PRECONDITION, text);
    }
    this.#store = store;
    this.#controller?.checkLabels();
    return store;
  }
}
