/**
 * A connection to the engine that stays readable after the engine has stopped reading. The engine may respond and
 * close while a body or a command's input is still being written, and Node would then discard that response.
 */
/* oxlint-disable no-underscore-dangle -- the names belong to the interface of streams */
import { Socket } from 'node:net';

type Done = (error?: Error | null) => void;

const PEER_CLOSED = new Set<unknown>(['EPIPE', 'ECONNRESET']);

const ignoringClose =
  (done: Done): Done =>
  (error) =>
    done(error && 'code' in error && PEER_CLOSED.has(error.code) ? null : error);

class EngineSocket extends Socket {
  override _write(chunk: unknown, encoding: BufferEncoding, done: Done): void {
    super._write(chunk, encoding, ignoringClose(done));
  }

  override _writev(chunks: { chunk: unknown; encoding: BufferEncoding }[], done: Done): void {
    super._writev?.(chunks, ignoringClose(done));
  }
}

export const connectEngine = (path: string): Socket => new EngineSocket().connect({ path });
