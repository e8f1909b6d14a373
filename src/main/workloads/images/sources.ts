/** Reading from whichever manager answers first, so that one that is down or lacks a blob costs no time. */
import { SilenceError, within } from '../../../shared/kit/async-streams.ts';
import type { Blob } from '../../../shared/lanes/images.ts';
import { IMAGE_STORE, isBlobDigest } from '../../../shared/model/images/stored-images.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { BlobChunk } from '../../../shared/wire/gen/images.ts';
import type { Channel } from '../../cluster/rpc/client.ts';

/** Opens a connection of its own to a manager: a blob must not delay raft or heartbeats. */
export type Dial = () => Channel;

/** How long a stream may pause between two chunks. */
const SILENCE_MS = 60_000;

/** The answers that say most come first. */
const TELLING: readonly Code[] = [Code.RESOURCE_EXHAUSTED, Code.NOT_FOUND, Code.PERMISSION_DENIED];

/** Disposing of it closes the connection. */
export type Answered<T> = Disposable & {
  readonly answer: T;
  readonly dial: Dial;
};

/** Asks all managers at once. The signal closes the connection, also after the answer. */
export async function firstAnswer<T>(
  dials: readonly Dial[],
  ask: (channel: Channel) => Promise<T>,
  signal: AbortSignal,
): Promise<Answered<T>> {
  signal.throwIfAborted();
  const calls = dials.map((dial) => ({ dial, channel: dial() }));
  // A signal of its own: many listeners on one signal cause a warning.
  const own = AbortSignal.any([signal]);
  const close = (): void => {
    own.removeEventListener('abort', close);
    for (const { channel } of calls) channel.close();
  };
  own.addEventListener('abort', close);
  try {
    const first = await Promise.any(
      calls.map(async (call) => ({ ...call, answer: await ask(call.channel) })),
    );
    for (const { channel } of calls) if (channel !== first.channel) channel.close();
    return { answer: first.answer, dial: first.dial, [Symbol.dispose]: close };
  } catch (error) {
    close();
    const errors: readonly unknown[] = error instanceof AggregateError ? error.errors : [error];
    const refusals = errors.filter((each) => each instanceof RpcError);
    const telling = TELLING.flatMap((code) => refusals.filter((each) => each.code === code));
    const other = errors.find((each) => each instanceof Error);
    throw telling[0] ?? other ?? new RpcError(Code.UNAVAILABLE, 'no manager is known');
  }
}

export type IncomingBlob = { readonly blob: Blob; readonly chunks: AsyncIterable<Uint8Array> };

async function nextChunk(
  stream: AsyncIterator<BlobChunk>,
  ms: number,
): Promise<BlobChunk | undefined> {
  try {
    const next = await within(ms, stream.next());
    return next.done === true ? undefined : next.value;
  } catch (error) {
    if (!(error instanceof SilenceError)) throw error;
    throw new RpcError(Code.DEADLINE_EXCEEDED, `no image data has arrived for ${ms / 1000} s`);
  }
}

/** Reads and checks the first message of a blob's stream. @throws RpcError */
export async function openBlob(
  messages: AsyncIterable<BlobChunk>,
  firstMs = SILENCE_MS,
): Promise<IncomingBlob> {
  const stream = messages[Symbol.asyncIterator]();
  const first = await nextChunk(stream, firstMs);
  const blob = first?.blob;
  if (blob === undefined || !isBlobDigest(blob.digest)) {
    throw new RpcError(Code.INVALID_ARGUMENT, 'a blob must start with its SHA-256 digest and size');
  }
  if (blob.size > IMAGE_STORE.layerBytesMax) {
    throw new RpcError(
      Code.INVALID_ARGUMENT,
      `cannot store layer ${blob.digest}: it has ${blob.size} bytes, and the limit is ${IMAGE_STORE.layerBytesMax / 2 ** 30} GiB`,
    );
  }
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (let chunk = first; chunk !== undefined; chunk = await nextChunk(stream, SILENCE_MS)) {
      if (chunk.data.length > 0) yield chunk.data;
    }
  }
  return { blob, chunks: chunks() };
}

/** Tells a manager that its copy of a blob arrived corrupt. Resolves when it has checked that copy. */
export async function reportCorrupt(
  dial: Dial,
  digest: string,
  signal: AbortSignal,
): Promise<void> {
  using channel = dial();
  await channel.service('TaskImages').VerifyBlob({ digest }, { signal, timeoutMs: 10 * 60_000 });
}
