/** What the proxy's HTTP/2 streams and upgraded connections have in common. */
import { type ClientHttp2Session, type Http2Stream } from 'node:http2';
import { Socket } from 'node:net';
import type { Duplex, Readable } from 'node:stream';
import { abandonQueues } from '../../socket-options.ts';

/**
 * Returns whether the other side has sent END_STREAM. The `end` event does not tell: it also follows a lost
 * connection, or a reset without an error code. In those cases Node.js closes the stream before it pushes the end.
 */
export function watchEnd(stream: Http2Stream): () => boolean {
  const push = stream.push.bind(stream);
  let hasEnded = false;
  stream.push = (chunk: unknown) => {
    hasEnded ||= chunk === null && !stream.closed && !stream.destroyed;
    return push(chunk);
  };
  return () => hasEnded;
}

/** What a paused stream had received before it was destroyed. */
export function* unreadChunks(stream: Readable): Generator<Buffer> {
  for (let chunk: unknown = stream.read(); Buffer.isBuffer(chunk); chunk = stream.read())
    yield chunk;
}

/** Without an error an HTTP/2 stream would end normally, and the other side would take it as complete. */
export function cutOff(stream: Duplex): void {
  if (stream.destroyed) return;
  if (stream instanceof Socket) abandonQueues(stream);
  stream.destroy(new Error('the other side has aborted'));
}

/** For streams whose `close` event handles the failure. */
export const ignoreError = (): void => undefined;

/** How long one side of an upgraded connection may stay open after the other has closed. */
const LINGER_MS = 10_000;

/** Joins the two sides of an upgraded connection. */
export function join(a: Duplex, b: Duplex): void {
  for (const [from, to] of [
    [a, b],
    [b, a],
  ] as const) {
    from.on('error', ignoreError).pipe(to);
    const onEnd = (): void => {
      if (to.destroyed) return;
      const linger = setTimeout(() => to.destroy(), LINGER_MS).unref();
      to.once('close', () => clearTimeout(linger));
    };
    const onClose = (): void => (from.readableEnded ? undefined : cutOff(to));
    if (from.destroyed) onClose();
    else from.once('end', onEnd).once('close', onClose);
  }
}

const connecting = new WeakMap<ClientHttp2Session, Promise<string>>();

/**
 * Resolves with '' once the other side has sent its settings, and otherwise with the error message. The first call
 * must be in the event-loop iteration that creates the session.
 */
export const whenConnected = (session: ClientHttp2Session, withinMs: number): Promise<string> =>
  connecting.getOrInsertComputed(session, () => {
    const { promise, resolve } = Promise.withResolvers<string>();
    const timer = setTimeout(() => {
      // A session emits no event while its socket still connects.
      resolve('connection timed out');
      session.destroy();
    }, withinMs);
    session.once('remoteSettings', () => resolve(''));
    session.once('error', (error: Error) => resolve(error.message));
    session.once('close', () => resolve('the connection was closed'));
    return promise.finally(() => clearTimeout(timer));
  });
