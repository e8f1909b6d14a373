/** Reads and writes the streams of gRPC's calls, with backpressure. */
import { once } from 'node:events';
import type { Readable, Writable } from 'node:stream';
import type { Method } from '../../../shared/rpc/service.ts';
import { encode } from './calls.ts';
import { CallEnded, type LiveCall } from './live-calls.ts';
import type { Sink } from './service.ts';

/**
 * Reads one request at a time, so HTTP/2's flow control holds back a client that is faster. The
 * stream's own iterator would destroy the stream before the responses and the status are sent.
 *
 * @throws CallEnded once the call is over.
 */
export async function* requestsOf(call: Readable, live: LiveCall): AsyncGenerator<Buffer, void> {
  // A private field, because gRPC has no option for its read-ahead of 16 messages of any size.
  // backpressure.test.ts fails without it.
  Reflect.get(call, '_readableState').highWaterMark = 0;
  let wake: (() => void) | undefined;
  const onChange = (): void => wake?.();
  call.on('readable', onChange).on('end', onChange);
  live.signal.addEventListener('abort', onChange);
  while (!live.over) {
    const bytes: Buffer | null = call.read();
    if (bytes !== null) yield bytes;
    else if (call.readableEnded) return;
    else await new Promise<void>((resolve) => (wake = resolve));
  }
  throw new CallEnded();
}

const READY = Promise.resolve();

/** Sends the responses of a call. When the stream holds 16, writers share one wait for room. */
export class CallSink implements Sink<unknown> {
  readonly #method: Method;
  readonly #live: LiveCall;
  readonly #call: Writable;
  #room: Promise<void> | undefined;

  constructor(method: Method, live: LiveCall, call: Writable) {
    this.#method = method;
    this.#live = live;
    this.#call = call;
  }

  get signal(): AbortSignal {
    return this.#live.signal;
  }

  header(name: string): readonly string[] {
    return this.#live.header(name);
  }

  write(message: unknown): Promise<void> {
    // A write after the end would destroy the stream, with its unsent responses and its status.
    if (this.#live.over || this.#call.writableEnded) return Promise.reject(new CallEnded());
    if (this.#call.write(encode(this.#method, message))) return READY;
    if (this.#room === undefined) {
      this.#room = this.#untilRoom();
      // Avoids an unhandled rejection if no writer waits.
      this.#room.catch(() => undefined);
    }
    return this.#room;
  }

  async #untilRoom(): Promise<void> {
    try {
      await once(this.#call, 'drain', { signal: this.signal });
    } catch {
      throw new CallEnded();
    }
    this.#room = undefined;
  }
}
