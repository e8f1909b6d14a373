/** Pipes two connections into each other, propagating half-closes, resets and backpressure (MSH5). */
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { reset } from '../socket-options.ts';
import { unreadChunks, watchEnd } from './http/streams.ts';
import { isPeerStream } from './peers.ts';
import { TaskSocket } from './task-socket.ts';

/** `onBytes` is called for each chunk, with whether the client sent it. */
export function pipeBoth(
  client: Duplex,
  task: Duplex,
  onBytes: (bytes: number, isFromClient: boolean) => void,
): void {
  /** The sides whose end was passed on. */
  const ended = new Set<Duplex>();
  const isComplete = (side: Duplex): boolean =>
    side instanceof TaskSocket ? side.readableEnded : ended.has(side);
  for (const [from, to] of [
    [client, task],
    [task, client],
  ] as const) {
    const hasReceivedAll = isPeerStream(from) ? watchEnd(from) : undefined;
    const passEnd = (): void => {
      ended.add(from);
      to.end();
    };
    if (from instanceof TaskSocket) {
      from.passTo(to, (bytes) => onBytes(bytes, false));
    } else {
      from.on('data', (chunk: Buffer) => onBytes(chunk.length, from === client));
      from.pipe(to, { end: false });
      // An HTTP/2 stream also emits 'end' when its node has gone, but is destroyed by then.
      const onEnd = (): void => void (from.destroyed || passEnd());
      if (from.readableEnded) onEnd();
      else from.once('end', onEnd);
    }
    const onClose = (): void => {
      // A retired node closes its session after the last stream, while data for a slow reader still waits here.
      if (hasReceivedAll?.() === true && !isComplete(from) && isComplete(to)) {
        for (const chunk of unreadChunks(from.removeAllListeners('data'))) to.write(chunk);
        passEnd();
      }
      // An abort must not look like a clean close to the other side.
      if (!isComplete(from) || !isComplete(task)) cut(to);
    };
    if (from.destroyed) onClose();
    else from.once('close', onClose);
  }
}

/** Aborts a connection, so that the other side sees an error. */
export function cut(stream: Duplex): void {
  if (stream.destroyed) return;
  if (stream instanceof Socket) reset(stream);
  // Without an error, an HTTP/2 stream would close cleanly.
  else stream.destroy(new Error('the peer aborted the connection'));
}
