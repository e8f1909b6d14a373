/** Gets an image of the cluster's store onto the engine, under the tag from which containers are created. */
import { Readable } from 'node:stream';
import type Docker from 'dockerode';
import { abortable } from '../../kit/abortable.ts';
import { whyOf } from '../../kit/why.ts';
import {
  engineTagOf,
  IMAGE_STORE,
  type StoredImageName,
} from '../../model/images/stored-images.ts';
import type { ExecutorLog } from '../tasks/output.ts';
import { call, callOptional } from './calls.ts';
import { type EnginePlatform, ImageReader, type Manifest } from './image-archive.ts';
import { followProgress, pull } from './pull.ts';

export type AskForImageEndpoint = () => Promise<string>;

type Fetch = { readonly done: Promise<void>; readonly abort: AbortController; waiting: number };

export class StoredImages {
  readonly #docker: Docker;
  readonly #endpoint: AskForImageEndpoint;
  readonly #log: ExecutorLog;
  readonly #fetches = new Map<string, Fetch>();

  constructor(docker: Docker, endpoint: AskForImageEndpoint, log: ExecutorLog) {
    this.#docker = docker;
    this.#endpoint = endpoint;
    this.#log = log;
  }

  /** Tasks with the same image share one fetch, which is aborted when none of them waits any more. */
  async fetch(image: StoredImageName, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const tag = engineTagOf(image);
    const fetch = this.#fetches.getOrInsertComputed(tag, () => {
      const abort = new AbortController();
      return { done: this.#fetch(image, abort.signal), abort, waiting: 0 };
    });
    fetch.waiting += 1;
    try {
      await abortable(fetch.done, signal);
    } finally {
      if ((fetch.waiting -= 1) === 0) {
        this.#fetches.delete(tag);
        fetch.abort.abort();
      }
    }
  }

  async #fetch(image: StoredImageName, signal: AbortSignal): Promise<void> {
    const address = await this.#endpoint();
    const reader = new ImageReader(address, image.name, signal);
    // Engines replace the endpoint's explanation with a text of their own.
    const manifest = await reader.manifest(image.digest);
    try {
      await this.#pull(image, address, signal);
    } catch (error) {
      signal.throwIfAborted();
      const fields = { image: engineTagOf(image), error: whyOf(error) };
      this.#log.info(fields, 'the engine cannot pull a stored image; loading it instead');
      // A pull that failed slowly may have outlasted the endpoint.
      const again = new ImageReader(await this.#endpoint(), image.name, signal);
      await this.#load(again, manifest, engineTagOf(image), signal);
    }
  }

  async #pull(image: StoredImageName, address: string, signal: AbortSignal): Promise<void> {
    const repository = `${address}/${image.name}`;
    await pull(this.#docker, { repository, version: image.digest, auth: '', signal });
    const pulled = this.#docker.getImage(`${repository}@${image.digest}`);
    // Without a tag, "docker image prune" would remove it.
    await call(async () => pulled.tag({ repo: engineTagOf(image) }));
    if (address === IMAGE_STORE.domain) return;
    // A name with another port would keep the image on the engine after its tag is removed.
    await callOptional(async () => pulled.remove({ noprune: true })).catch((error: unknown) =>
      this.#log.warn({ repository, error: whyOf(error) }, 'cannot remove a temporary image name'),
    );
  }

  /** For an engine that has another loopback than this process, such as a rootless one. */
  async #load(
    reader: ImageReader,
    manifest: Manifest,
    tag: string,
    signal: AbortSignal,
  ): Promise<void> {
    const engine: EnginePlatform = await call(() => this.#docker.info());
    const archive = Readable.from(reader.archive(manifest, engine, tag), { objectMode: false });
    const failed = new Promise<never>((_, reject) => void archive.once('error', reject));
    const options = { quiet: true, abortSignal: signal };
    const load = async (): Promise<void> =>
      followProgress(await call(async () => this.#docker.loadImage(archive, options)));
    try {
      await Promise.race([failed, load()]);
    } finally {
      archive.destroy();
    }
  }
}
