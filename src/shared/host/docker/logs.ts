/**
 * Reads a container's log. The engine sends one frame per timestamped line, or for a container with a TTY
 * the same lines without frames.
 */
import { Readable } from 'node:stream';
import type Docker from 'dockerode';
import type { JsonLog } from '../../lanes/telemetry.ts';
import type { Timestamp } from '../../wire/gen/well-known.ts';
import type { LogOptions, LogRecord } from '../tasks/output.ts';
import { call } from './calls.ts';

const HEADER_BYTES = 8;
/** The engine splits longer lines into pieces, and puts a timestamp before each. */
const PIECE_BYTES = 16 * 1024;

/** Streams a log until the engine ends it or `signal` aborts. */
export async function* containerLogs(
  docker: Docker,
  { id, hasTty }: { readonly id: string; readonly hasTty: boolean },
  options: LogOptions,
  signal: AbortSignal,
): AsyncGenerator<LogRecord> {
  const stream = await call(() => openLog(docker, id, options, signal));
  try {
    for await (const frame of hasTty ? ttyFrames(stream) : frames(stream)) yield recordOf(frame);
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    stream.destroy();
  }
}

/** Where a started container's log is, if it is in uncompressed JSON files. */
export function jsonLogOf({ LogPath: path, HostConfig }: Docker.ContainerInspectInfo): {
  readonly jsonLog?: JsonLog;
} {
  if (!path || HostConfig.LogConfig?.Type !== 'json-file') return {};
  const option = (name: string): unknown => Reflect.get(Object(HostConfig.LogConfig?.Config), name);
  if (/^[1t]/i.test(String(option('compress')))) return {};
  return { jsonLog: { path, filesMax: Number(option('max-file') ?? 1) } };
}

function openLog(
  docker: Docker,
  containerId: string,
  options: LogOptions,
  signal: AbortSignal,
): Promise<Readable> {
  const query = {
    follow: options.follow,
    stdout: options.stdout,
    stderr: options.stderr,
    timestamps: true,
    tail: String(options.tail),
    ...(options.sinceMs > 0 && { since: (options.sinceMs / 1000).toFixed(9) }),
  };
  return new Promise((resolve, reject) => {
    docker.modem.dial(
      {
        path: `/containers/${containerId}/logs?`,
        method: 'GET',
        // As a stream even when it is not followed: a log can be larger than memory.
        isStream: true,
        abortSignal: signal,
        options: query,
        statusCodes: { 101: true, 200: true, 404: 'no such container', 500: 'server error' },
      },
      (error: Error | null, stream: unknown) => {
        if (error !== null) reject(error);
        else if (stream instanceof Readable) resolve(stream);
        else reject(new TypeError('the Docker Engine returned no log stream'));
      },
    );
  });
}

type Frame = { readonly stream: LogRecord['stream']; readonly data: Buffer };

/** Reads frames (stream number, three zeros, length in big-endian, data) in the parts in which they arrive. */
export class FrameParts {
  readonly #header = Buffer.alloc(HEADER_BYTES);
  #headerBytes = 0;
  /** Of the current frame's data. */
  #missingBytes = 0;

  /** The parts are views of `chunk`. */
  *of(chunk: Buffer): Generator<Frame & { readonly isLast: boolean }> {
    const header = this.#header;
    for (let at = 0; at < chunk.length;) {
      while (this.#headerBytes < HEADER_BYTES) {
        if (at === chunk.length) return;
        header[this.#headerBytes++] = chunk[at++]!;
        if (this.#headerBytes === HEADER_BYTES) this.#missingBytes = header.readUInt32BE(4);
      }
      const data = chunk.subarray(at, at + this.#missingBytes);
      at += data.length;
      this.#missingBytes -= data.length;
      const isLast = this.#missingBytes === 0;
      if (isLast) this.#headerBytes = 0;
      yield { stream: header[0] === 2 ? 'stderr' : 'stdout', data, isLast };
    }
  }
}

/** Splits a stream into whole frames. */
export async function* frames(source: AsyncIterable<unknown>): AsyncGenerator<Frame> {
  const parts = new FrameParts();
  const begun: Buffer[] = [];
  for await (const chunk of source) {
    const bytes = Buffer.isBuffer(chunk) ? chunk : Buffer.from(String(chunk));
    for (const { stream, data, isLast } of parts.of(bytes)) {
      if (!isLast) begun.push(data);
      else
        yield {
          stream,
          data: begun.length === 0 ? data : Buffer.concat([...begun.splice(0), data]),
        };
    }
  }
}

/** Splits the log of a container with a TTY into the frames that it would have without one. */
export async function* ttyFrames(stream: AsyncIterable<unknown>): AsyncGenerator<Frame> {
  // latin1 keeps one character per byte.
  let rest = '';
  for await (const chunk of stream) {
    rest += Buffer.isBuffer(chunk) ? chunk.toString('latin1') : String(chunk);
    for (let end = pieceEnd(rest); end > 0; end = pieceEnd(rest)) {
      yield ttyFrame(rest.slice(0, end));
      rest = rest.slice(end);
    }
  }
  if (rest !== '') yield ttyFrame(rest);
}

/** A terminal merges both streams, and ends its lines with CR LF. */
const ttyFrame = (piece: string): Frame => ({
  stream: 'stdout',
  data: Buffer.from(piece.endsWith('\r\n') ? `${piece.slice(0, -2)}\n` : piece, 'latin1'),
});

const NEXT_TIMESTAMP = /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}(?:Z|[+-]\d\d:\d\d) /;

/** Where the first line, or the first piece of a long line, ends; 0 if it is incomplete. */
function pieceEnd(text: string): number {
  const lineEnd = text.indexOf('\n') + 1;
  const full = text.indexOf(' ') + 1 + PIECE_BYTES;
  // A piece grows when the log driver replaces bytes that are not valid UTF-8.
  const next = text.slice(full, lineEnd === 0 ? undefined : lineEnd).search(NEXT_TIMESTAMP);
  return next === -1 ? lineEnd : full + next;
}

function recordOf({ stream, data }: Frame): LogRecord {
  const space = data.indexOf(0x20);
  const isEnded = data.at(-1) === 0x0a;
  const end = isEnded ? data.length - 1 : data.length;
  const timestamp = timestampOfText(data.toString('latin1', 0, space));
  const line = data.subarray(space + 1, end);
  return { stream, timestamp, data: line, ...(!isEnded && { goesOn: true }) };
}

const TIME = /^(.*?)(?:\.(\d+))?(Z|[+-]\d\d:\d\d)$/;

const USUAL_TIME = /^[2-9]\d{3}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}Z$/;

/** For the form that almost every line has. `Date.parse` is slow. */
function usualTimestampOf(text: string): Timestamp {
  const at = (from: number, to: number): number => {
    let value = 0;
    for (let index = from; index < to; index += 1) value = value * 10 + text.charCodeAt(index) - 48;
    return value;
  };
  const ms = Date.UTC(at(0, 4), at(5, 7) - 1, at(8, 10), at(11, 13), at(14, 16), at(17, 19));
  return { seconds: ms / 1000, nanos: at(20, 29) };
}

/** Parses `2026-01-02T03:04:05.123456789Z`. Some log drivers use the host's local time, with an offset. */
export function timestampOfText(text: string): Timestamp {
  if (USUAL_TIME.test(text)) return usualTimestampOf(text);
  const [, whole = '', fraction = '', zone = 'Z'] = TIME.exec(text) ?? [];
  return {
    seconds: Math.floor(Date.parse(`${whole}${zone}`) / 1000),
    nanos: Number(fraction.slice(0, 9).padEnd(9, '0')),
  };
}
