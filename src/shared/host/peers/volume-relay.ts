/** Passes a transfer of volume data from the mesh port to the volumes thread, which decides whether to accept it. */
import type { ServerHttp2Stream } from 'node:http2';
import { connect } from 'node:net';

export const VOLUMES_PATH = '/volumes';

/** @param caller the node id in the verified certificate */
export function relayToVolumes(stream: ServerHttp2Stream, caller: string, path: string): void {
  const socket = connect({ path, allowHalfOpen: true });
  socket.on('error', (error) => {
    if (stream.destroyed) return;
    // The thread does not run until the node has a job.
    if (stream.headersSent) stream.destroy(error);
    else stream.respond({ ':status': 503 }, { endStream: true });
  });
  stream.once('close', () => socket.destroy());
  socket.once('connect', () => {
    if (stream.destroyed) return;
    stream.respond({ ':status': 200 });
    socket.write(`${caller}\n`);
    stream.pipe(socket).pipe(stream);
  });
}
