/** The main side of an images thread. The thread runs only while it has work, and for a minute after that. */
import type { Socket } from 'node:net';
import { Caller } from '../../../shared/lanes/calls.ts';
import type {
  Blob,
  Destination,
  FromImages,
  ImageRequest,
  ImagesCalls,
  ToImages,
  TransferFailure,
} from '../../../shared/lanes/images.ts';
import type { Log } from '../../log.ts';
import { workerEntry } from '../../base/threads/entry.ts';
import { OnDemandThread } from '../../base/threads/on-demand-thread.ts';
import type { Outlet } from '../../base/threads/thread-options.ts';

/** Chunks of a transfer that are sent before the thread reads them. */
const CHUNKS_AHEAD = 3;

export type ImagesLane = Outlet<ToImages>;

export class TransferError extends Error {
  override readonly name = 'TransferError';
  readonly kind: TransferFailure['kind'];

  constructor({ kind, text }: TransferFailure) {
    super(text);
    this.kind = kind;
  }
}

export const isCorrupt = (error: unknown): error is TransferError =>
  error instanceof TransferError && error.kind === 'corrupt';

const stopped = (): TransferError =>
  new TransferError({ kind: 'aborted', text: 'the images thread has stopped' });

export type ImagesThreadOptions = {
  readonly log: Log;
  /** Answers on `lane`, because a request's number means nothing to a later thread. */
  readonly onRequest?: (request: ImageRequest, lane: ImagesLane) => void;
  /** Called when the thread has had no work for a minute. */
  readonly onIdle?: () => void;
};

export class ImagesThread {
  readonly #options: ImagesThreadOptions;
  readonly #calls = new Caller<ImagesCalls>(
    { send: (message) => this.#thread.send(message) },
    stopped,
  );
  readonly #connections = new Map<number, Socket>();
  readonly #thread: OnDemandThread<ToImages, FromImages>;
  #lastId = 0;

  constructor(options: ImagesThreadOptions) {
    this.#options = options;
    const { log, onIdle } = options;
    this.#thread = new OnDemandThread({
      name: 'images',
      entry: workerEntry('images'),
      // Dead buffers are freed only by a collection, and this thread allocates little else that would cause one.
      resourceLimits: { maxYoungGenerationSizeMb: 3 },
      log,
      onStart: () => undefined,
      onMessages: (messages, lane) => messages.forEach((message) => this.#handle(message, lane)),
      onEnd: () => this.#dropWork(),
      isBusy: () => this.#calls.size + this.#connections.size > 0,
      onFailure: (error) => log.error({ error }, 'cannot start the images thread'),
      onIdle,
    });
  }

  get connections(): number {
    return this.#connections.size;
  }

  /** Starts the thread if it is not running, and restarts the idle time. Undefined while it cannot run. */
  wake(): ImagesLane | undefined {
    return this.#thread.wake();
  }

  /** Takes over a connection that was accepted paused. */
  serve(socket: Socket): void {
    const lane = this.wake();
    if (lane === undefined) return void socket.destroy();
    const id = (this.#lastId += 1);
    this.#connections.set(id, socket);
    lane.send({ t: 'connection', id, fd: Number(Reflect.get(socket, '_handle')?.fd) });
  }

  /** @throws TransferError, or the error of `chunks` */
  async transfer(
    { digest, size }: Blob,
    chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    to: Destination,
    lane = this.wake(),
  ): Promise<void> {
    if (lane === undefined || lane !== this.#thread.lane) throw stopped();
    const options = { input: chunks, inputAhead: CHUNKS_AHEAD, awaitsHandler: true };
    const failure = await this.#calls
      .call('transfer', { blob: { digest, size }, to }, options)
      .finally(() => this.#thread.restartIdleTime());
    if (failure !== undefined) throw new TransferError(failure);
  }

  stop(): Promise<void> {
    return this.#thread.stop();
  }

  #dropWork(): void {
    this.#calls.failAll();
    for (const socket of this.#connections.values()) socket.destroy();
    this.#connections.clear();
  }

  #handle(message: FromImages, lane: ImagesLane): void {
    if (message.t === 'request') return this.#options.onRequest?.(message, lane);
    if (message.t === 'adopted') return void this.#connections.get(message.id)?.destroy();
    if (message.t === 'reply') return this.#calls.receive(message);
    this.#connections.delete(message.id);
    this.#thread.restartIdleTime();
  }
}
