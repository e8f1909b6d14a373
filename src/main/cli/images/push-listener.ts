/**
 * The part of a registry that `docker push` needs, on the loopback. It serves no content, and stores only what arrives
 * under its random name. Other users may see that name in the list of processes, so the caller must verify what it takes.
 */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { whyOf } from '../../../shared/kit/why.ts';
import { IMAGE_STORE } from '../../../shared/model/images/stored-images.ts';
import { digestOf } from '../../workloads/images/manifests.ts';
import { DockerError } from './docker-cli.ts';
import { Spool } from './spool.ts';

const HOST = '127.0.0.1';
const LIMITS = { connections: 256, uploads: 256, manifests: 64 } as const;

type Answer = readonly [status: number, headers?: OutgoingHttpHeaders];

export class PushListener implements AsyncDisposable {
  /** The engine is told that every other blob exists. */
  readonly wanted = new Set<string>();
  /** By the digest that the sender claims. */
  readonly blobs = new Map<string, Spool>();
  /** By their own digests, in the order of arrival. */
  readonly manifests = new Map<string, Buffer>();
  /** Whether a request has contained the random name. */
  isReached = false;
  readonly #repository = `skein-${randomUUID()}`;
  readonly #server = createServer();
  readonly #uploads = new Map<string, Promise<Spool>>();
  readonly #failed = new AbortController();
  #port = 0;
  #bytesLeft: number;

  private constructor(bytesMax: number) {
    this.#bytesLeft = bytesMax;
    this.#server.maxConnections = LIMITS.connections;
    // The engine compresses a layer while it sends it, which can take longer than the default allows.
    this.#server.requestTimeout = 0;
    this.#server.on('drop', () => this.#fail('too many connections'));
    this.#server.on('request', (request, response) => {
      this.#answer(request).then(
        ([status, headers]) => response.writeHead(status, headers).end(),
        (error: unknown) => {
          this.#fail(whyOf(error));
          response.destroy();
        },
      );
    });
  }

  /** @param bytesMax of all uploads together */
  static async open(bytesMax: number): Promise<PushListener> {
    const listener = new PushListener(bytesMax);
    await once(listener.#server.listen(0, HOST), 'listening');
    const address = listener.#server.address();
    if (typeof address === 'object' && address !== null) listener.#port = address.port;
    return listener;
  }

  /** The image name to push to. */
  get name(): string {
    return `${HOST}:${this.#port}/${this.#repository}`;
  }

  /** Aborted, with a DockerError, when a request has failed. The engine would retry it for a minute. */
  get failed(): AbortSignal {
    return this.#failed.signal;
  }

  /** Stops listening, and keeps what has arrived. */
  close(): void {
    this.#server.close().closeAllConnections();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
    for (const upload of await Promise.allSettled(this.#uploads.values()))
      if (upload.status === 'fulfilled') await upload.value[Symbol.asyncDispose]();
  }

  #fail(cause: string): void {
    this.#failed.abort(new DockerError(cause));
  }

  async #answer(request: IncomingMessage): Promise<Answer> {
    const { method, url = '' } = request;
    if (url === '/v2/' || url === '/v1/_ping') return [200];
    if (!url.includes(this.#repository)) return [404];
    this.isReached = true;
    const { pathname, searchParams } = new URL(url, `http://${HOST}`);
    const [, kind, id = ''] = /\/(manifests|blobs|uploads)\/([^/]*)$/.exec(pathname) ?? [];
    if (kind === 'manifests' && method === 'PUT') return this.#putManifest(id, request);
    if (kind === 'blobs' && method === 'HEAD') return this.#headBlob(id);
    if (kind === 'uploads' && method === 'POST') return this.#startUpload(pathname);
    const spool = kind === 'uploads' ? await this.#uploads.get(id) : undefined;
    if (spool === undefined || (method !== 'PATCH' && method !== 'PUT')) return [404];
    await spool.append(this.#body(request, Infinity));
    if (method === 'PATCH')
      return [202, { location: pathname, range: `0-${spool.whole.size - 1}` }];
    const digest = searchParams.get('digest') ?? '';
    if (this.blobs.size >= LIMITS.uploads) throw new Error('too many uploads');
    this.blobs.set(digest, spool);
    this.wanted.delete(digest);
    return [201, { 'docker-content-digest': digest }];
  }

  #headBlob(digest: string): Answer {
    if (this.wanted.has(digest)) return [404];
    const size = this.blobs.get(digest)?.whole.size ?? 1;
    const type = 'application/octet-stream';
    return [200, { 'content-length': size, 'content-type': type, 'docker-content-digest': digest }];
  }

  async #startUpload(path: string): Promise<Answer> {
    if (this.#uploads.size >= LIMITS.uploads) throw new Error('too many uploads');
    const id = randomUUID();
    await this.#uploads.getOrInsert(id, Spool.create());
    return [202, { location: path + id }];
  }

  async #putManifest(reference: string, request: IncomingMessage): Promise<Answer> {
    const manifest = await buffer(this.#body(request, IMAGE_STORE.configBytesMax));
    if (this.manifests.size >= LIMITS.manifests) throw new Error('too many manifests');
    const digest = digestOf(manifest);
    this.manifests.set(digest, manifest);
    // The last manifest is put under the tag. Refusing it keeps the engine from recording a digest for this name.
    return reference === digest ? [201, { 'docker-content-digest': digest }] : [403];
  }

  async *#body(request: AsyncIterable<Buffer>, bytesMax: number): AsyncGenerator<Buffer> {
    let size = 0;
    for await (const chunk of request) {
      size += chunk.length;
      this.#bytesLeft -= chunk.length;
      if (size > bytesMax || this.#bytesLeft < 0) throw new Error('too much data');
      yield chunk;
    }
  }
}
