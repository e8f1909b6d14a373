/** What the proxy's HTTP/2 streams and upgraded connections have in common. */
import { type ClientHttp2Session, constants, type Http2Stream } from 'node:http2';
import type { Duplex } from 'node:stream';

/** An HTTP/2 stream also emits `end` when it was reset, or has lost its connection. */
export const isCutOff = (stream: Duplex | Http2Stream): boolean =>
  stream.destroyed || ('rstCode' in stream && stream.rstCode > constants.NGHTTP2_NO_ERROR);

/** Without an error an HTTP/2 stream would end normally, and the other side would take it as complete. */
export function cutOff(stream: Duplex): void {
  if (!stream.destroyed) stream.destroy(new Error('the other side has aborted'));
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
