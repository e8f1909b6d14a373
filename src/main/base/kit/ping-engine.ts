/** Checks whether a Docker Engine responds on its socket. */
import { connect } from 'node:net';
import { FORWARDED_HEADER, LOOP_STATUS } from '../../../shared/kit/engine-loop.ts';

export type PingFailure = {
  /** The system's error code, `ETIMEDOUT` for a hanging engine, `SKEIN` for a socket of Skein's, or empty for an HTTP error. */
  readonly code: string;
  readonly reason: string;
};

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'no socket',
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  EACCES: 'permission denied',
  ETIMEDOUT: 'no response',
  SKEIN: 'Skein answers instead of an engine',
};

const REQUEST = `GET /_ping HTTP/1.1\r\nHost: localhost\r\n${FORWARDED_HEADER}: 1\r\nConnection: close\r\n\r\n`;
const STATUS_BYTES = 'HTTP/1.1 200'.length;

/**
 * Resolves with undefined if the engine responds in time. Never rejects.
 *
 * A node pings every second, and Node's HTTP client would double the cost of that. Each ping has its own
 * connection, because an engine that shuts down closes its listener first.
 */
export async function pingEngine(
  socketPath: string,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<PingFailure | undefined> {
  // Node would not take an empty path as a path.
  if (socketPath === '') return { code: '', reason: 'the Docker Engine has no socket' };
  const { promise, resolve } = Promise.withResolvers<PingFailure | undefined>();
  const fail = (code: string, otherwise = ''): void =>
    resolve({ code, reason: `${REASONS[code] ?? otherwise} at ${socketPath}` });
  const abort = (): void => fail('ABORT_ERR', 'the ping was cancelled');
  let received = '';
  const socket = connect({ path: socketPath })
    .on('error', (error: NodeJS.ErrnoException) => fail(error.code ?? '', error.message))
    .on('end', () => fail('ECONNRESET'))
    .on('data', (chunk: Buffer) => {
      received += chunk.toString('latin1', 0, STATUS_BYTES);
      if (received.length < STATUS_BYTES) return;
      const status = Number(/^HTTP\/1\.\d (\d{3})/.exec(received)?.[1]);
      if (status === 200) resolve(undefined);
      else if (Number.isNaN(status)) fail('', 'the response is not HTTP');
      else fail(status === LOOP_STATUS ? 'SKEIN' : '', `HTTP status ${status}`);
    });
  socket.write(REQUEST);
  const timer = setTimeout(fail, timeoutMs, 'ETIMEDOUT');
  if (signal?.aborted === true) abort();
  signal?.addEventListener('abort', abort);
  const failure = await promise;
  clearTimeout(timer);
  signal?.removeEventListener('abort', abort);
  socket.destroy();
  return failure;
}
