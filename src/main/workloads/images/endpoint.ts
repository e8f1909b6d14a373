/**
 * A node's endpoint for its Docker Engine. The main thread accepts connections and reads from the managers;
 * the images thread speaks HTTP and decompresses. Nothing is cached, because the engine keeps the layers.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { whyOf } from '../../../shared/kit/why.ts';
import type { ImageRequest, ToImages } from '../../../shared/lanes/images.ts';
import { Code, hasCode, RpcError } from '../../../shared/rpc/errors.ts';
import type { Log } from '../../log.ts';
import { type Dial, firstAnswer, openBlob, reportCorrupt } from './sources.ts';
import { type ImagesLane, ImagesThread, isCorrupt } from './thread.ts';

const CONNECTIONS_MAX = 256;
const REQUESTS_MAX = 256;
const MANIFEST_MS = 20_000;
/** A manager that lacks a blob first copies it from another one. */
const FIRST_CHUNK_MS = 10 * 60_000;

export type ListenAddress = { readonly host: string; readonly port: number };

export type ImageEndpointOptions = {
  readonly managers: () => readonly Dial[];
  /** Called when the endpoint has not been used for a minute. */
  readonly onIdle?: () => void;
  readonly log: Log;
};

export class ImageEndpoint {
  readonly #options: ImageEndpointOptions;
  readonly #thread: ImagesThread;
  readonly #stopping = new AbortController();
  #server: Server | undefined;
  #requests = 0;

  constructor(options: ImageEndpointOptions) {
    this.#options = options;
    this.#thread = new ImagesThread({
      ...options,
      onRequest: (request, lane) => void this.#answer(request, lane),
    });
  }

  /** Resolves with the port. The thread starts at the first connection. */
  async listen({ host, port }: ListenAddress): Promise<number> {
    const server = createServer({ pauseOnConnect: true }, (socket) => {
      if (this.#thread.connections < CONNECTIONS_MAX) this.#thread.serve(socket);
      else socket.destroy();
    });
    await once(server.listen(port, host), 'listening');
    server.on('error', (error) => this.#options.log.warn({ error }, 'cannot accept an image pull'));
    this.#server = server;
    if (this.#stopping.signal.aborted) this.unlisten();
    const address = server.address();
    return typeof address === 'object' && address !== null ? address.port : port;
  }

  unlisten(): void {
    this.#server?.close();
    this.#server = undefined;
  }

  /** A pull is about to start. */
  wake(): void {
    this.#thread.wake();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    this.unlisten();
    await this.#thread.stop();
  }

  async #answer({ request, kind, digest }: ImageRequest, lane: ImagesLane): Promise<void> {
    const reply = (message: ToImages): void => {
      if (!this.#stopping.signal.aborted && !lane.dropped && this.#thread.connections > 0) {
        lane.send(message);
      }
    };
    this.#requests += 1;
    try {
      if (this.#requests > REQUESTS_MAX) throw new RpcError(Code.UNAVAILABLE, 'too many requests');
      if (kind === 'blob') return await this.#sendBlob(request, digest, lane);
      using source = await firstAnswer(
        this.#options.managers(),
        (channel) =>
          channel.service('TaskImages').GetManifest({ digest }, { timeoutMs: MANIFEST_MS }),
        this.#stopping.signal,
      );
      reply({ t: 'manifest', request, ...source.answer });
    } catch (error) {
      const isUnknown = hasCode(error, Code.PERMISSION_DENIED) || hasCode(error, Code.NOT_FOUND);
      const text = isUnknown
        ? whyOf(error)
        : `cannot read ${digest} from a manager: ${whyOf(error)}`;
      reply({ t: 'refuse', request, status: isUnknown ? 404 : 503, text });
    } finally {
      this.#requests -= 1;
    }
  }

  /** @throws only before the response has begun */
  async #sendBlob(request: number, digest: string, lane: ImagesLane): Promise<void> {
    const { managers, log } = this.#options;
    const { signal } = this.#stopping;
    using source = await firstAnswer(
      managers(),
      (channel) => openBlob(channel.service('TaskImages').GetBlob({ digest }), FIRST_CHUNK_MS),
      signal,
    );
    if (this.#thread.connections === 0) return;
    const blob = { digest, size: source.answer.blob.size };
    try {
      await this.#thread.transfer(blob, source.answer.chunks, { kind: 'response', request }, lane);
    } catch (error) {
      if (signal.aborted) return;
      log.warn({ digest, error: whyOf(error) }, 'cannot send an image blob to Docker Engine');
      if (!isCorrupt(error)) return;
      await reportCorrupt(source.dial, digest, signal).catch((cause: unknown) =>
        log.warn({ digest, error: whyOf(cause) }, 'cannot report a corrupt image blob'),
      );
    }
  }
}
