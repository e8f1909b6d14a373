/** Joins two connections: each end, half-closed or broken, is passed on, and so is back pressure (MSH5). */
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { TaskSocket } from './task-socket.ts';

/** `onBytes` is called for each chunk, with whether the client sent it. */
export function pipeBoth(
  client: Duplex,
  task: Duplex,
  onBytes: (bytes: number, isFromClient: boolean) => void,
): void {
  for (const [from, to] of [
    [client, task],
    [task, client],
  ] as const) {
    if (from instanceof TaskSocket) {
      from.passTo(to, (bytes) => onBytes(bytes, false));
    } else {
      from.on('data', (chunk: Buffer) => onBytes(chunk.length, from === client));
      from.pipe(to, { end: false });
      // An HTTP/2 stream also emits 'end' when its node has gone, but is destroyed by then.
      from.once('end', () => (from.destroyed ? cut(to) : to.end()));
    }
    const onClose = (): void => {
      // What was cut off must not look like a good end on the other side.
      if (!from.readableEnded) cut(to);
    };
    if (from.destroyed) onClose();
    else from.once('close', onClose);
  }
}

/** Breaks a connection off so that the other side notices. */
export function cut(stream: Duplex): void {
  if (stream.destroyed) return;
  if (stream instanceof Socket) stream.resetAndDestroy();
  // Without an error a stream of HTTP/2 would come to a good end.
  else stream.destroy(new Error('the peer aborted the connection'));
}
