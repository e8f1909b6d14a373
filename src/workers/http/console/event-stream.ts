/** Sends frames as server-sent events, at the reader's pace and only while its token is valid. */
import { constants, crc32, deflateRawSync } from 'node:zlib';
import {
  type DeployFrame,
  HEARTBEAT_MS,
  type LiveFrame,
} from '../../../shared/console/protocol.ts';
import { ApiError } from '../docker/errors.ts';
import type { Response } from '../docker/responses.ts';
import { reportedFailure } from '../api/errors.ts';
import type { ConsoleRequest } from '../api/handler.ts';
import { Alarm } from './alarm.ts';

export const STREAMS_PER_TOKEN_MAX = 64;
/** A reader that takes longer for one batch of frames is disconnected. */
export const SEND_MS = 30_000;
const RECHECK_MS = 1000;

export const frame = (value: LiveFrame<object> | DeployFrame): string =>
  `data: ${JSON.stringify(value)}\n\n`;

/** Frames are taken when the reader is ready for them, so a slow reader builds no queue. */
export type FrameSource = {
  /** The frames since the last call. @throws what ends the stream */
  take(): string;
  /** Whether the last frame has been taken. */
  readonly isDone?: boolean;
};

type Request = Pick<ConsoleRequest, 'token' | 'signal' | 'disconnect' | 'onError' | 'headers'> & {
  readonly cluster: { readonly tokens: Pick<ConsoleRequest['cluster']['tokens'], 'Identify'> };
};

/** The sources call `wake` when they have frames, and stop when the request's signal is aborted. */
type Open = (wake: () => void) => readonly FrameSource[];

async function* frames(request: Request, open: Open): AsyncGenerator<string> {
  const { cluster, signal, disconnect, onError } = request;
  const alarm = new Alarm();
  let heartbeatMs = -Infinity;
  try {
    signal.throwIfAborted();
    const sources = open(alarm.ring);
    for (;;) {
      await cluster.tokens.Identify({}, { signal });
      const isDue = performance.now() - heartbeatMs >= HEARTBEAT_MS - RECHECK_MS;
      if (isDue) heartbeatMs = performance.now();
      const heartbeat = isDue ? frame({ type: 'heartbeat', now: Date.now() }) : '';
      const text = heartbeat + sources.map((source) => source.take()).join('');
      if (text !== '') {
        using _ = setTimeout(disconnect, SEND_MS);
        yield text;
      }
      if (sources.some(({ isDone }) => isDone === true)) return;
      await alarm.wait(RECHECK_MS);
    }
  } catch (error) {
    if (signal.aborted) return;
    const { code, message } = reportedFailure(error, onError);
    yield frame({ type: 'error', code, message });
  }
}

const GZIP_HEADER = Buffer.from('1f8b0800000000000003', 'hex');

/** Each chunk is compressed by itself and ends on a byte, so a stream keeps no compressor and withholds nothing. */
async function* gzipped(chunks: AsyncIterable<string>): AsyncGenerator<Uint8Array> {
  let [checksum, length] = [0, 0];
  yield GZIP_HEADER;
  for await (const chunk of chunks) {
    const bytes = Buffer.from(chunk);
    [checksum, length] = [crc32(bytes, checksum), (length + bytes.length) % 2 ** 32];
    yield deflateRawSync(bytes, { level: 1, finishFlush: constants.Z_SYNC_FLUSH });
  }
  const trailer = Buffer.alloc(8);
  trailer.writeUInt32LE(checksum, 0);
  trailer.writeUInt32LE(length, 4);
  yield Buffer.concat([deflateRawSync(''), trailer]);
}

const openStreams = new Map<string, number>();

function count({ token: { id, name }, signal }: Request): void {
  signal.throwIfAborted();
  const open = openStreams.get(id) ?? 0;
  if (open >= STREAMS_PER_TOKEN_MAX) {
    throw new ApiError(
      429,
      `token ${name} has its limit of ${STREAMS_PER_TOKEN_MAX} open console pages on this manager; close some first`,
    );
  }
  openStreams.set(id, open + 1);
  signal.addEventListener('abort', () => {
    const left = (openStreams.get(id) ?? 1) - 1;
    if (left === 0) openStreams.delete(id);
    else openStreams.set(id, left);
  });
}

/** Compress no task output: it mixes secrets with strangers' input, so its compressed size could reveal them. */
export function eventStream(request: Request, open: Open, { compress = false } = {}): Response {
  count(request);
  const headers = { 'Content-Type': 'text/event-stream', 'X-Accel-Buffering': 'no' };
  const body = frames(request, open);
  return compress && /\bgzip\b/.test(request.headers['accept-encoding'] ?? '')
    ? { status: 200, headers: { ...headers, 'Content-Encoding': 'gzip' }, body: gzipped(body) }
    : { status: 200, headers, body };
}
