/** `GET /services/{id}/logs` and `GET /tasks/{id}/logs`, in Docker's multiplexed format. */
import { LogReader, type LogRequest } from '../../../../shared/client/logs/logs.ts';
import { type LogMessage, LogStream } from '../../../../shared/wire/gen/logbroker.ts';
import type { TaskSpec } from '../../../../shared/wire/gen/specs.ts';
import type { Timestamp } from '../../../../shared/wire/gen/well-known.ts';
import { ApiError, asApiError } from '../errors.ts';
import type { Context, Request, Route } from '../handler.ts';
import { serviceOf, taskOf } from './lookup.ts';
import type { Query } from '../query.ts';
import { type Response, stream } from '../responses.ts';
import { parseUnixTime, timestampAt } from './unix-time.ts';

/** The first byte of a frame. */
const FRAME = { stdout: 1, stderr: 2, error: 3 } as const;
/** From this API version on, the content type says whether there are frames. */
const MULTIPLEXED_TYPE_SINCE = 42;
const TAIL_MAX = 1_000_000_000;

type Source = { readonly selector: LogRequest['selector']; readonly spec: TaskSpec };
type Format = { readonly timestamps: boolean; readonly details: boolean; readonly tty: boolean };

/** The log broker counts -(n + 1) for the last n lines, and 0 for all. */
function tailOf(text: string): number {
  if (text === '' || text === 'all') return 0;
  if (!/^[+-]?\d+$/.test(text)) {
    throw new ApiError(500, 'tail value must be a positive integer or "all"');
  }
  const lines = Number(text);
  return lines < 0 || lines > TAIL_MAX ? 0 : -(lines + 1);
}

function optionsOf(query: Query): LogRequest['options'] {
  const streams = [
    ...(query.flag('stdout') ? [LogStream.LOG_STREAM_STDOUT] : []),
    ...(query.flag('stderr') ? [LogStream.LOG_STREAM_STDERR] : []),
  ];
  if (streams.length === 0) {
    throw new ApiError(500, 'Bad parameters: you must choose at least one stream');
  }
  const since = parseUnixTime(query.get('since'), 'could not parse since timestamp: ');
  return {
    streams,
    follow: query.flag('follow'),
    tail: tailOf(query.get('tail')),
    since: since ? timestampAt(since) : undefined,
  };
}

/** RFC 3339 with exactly nine digits, so that lines sort as text. */
const fixedTime = ({ seconds, nanos }: Timestamp): string =>
  `${new Date(seconds * 1000).toISOString().slice(0, -4)}${String(nanos).padStart(9, '0')}Z`;

/** The Docker CLI cannot print a line without the three ids. A task's own attributes do not replace them. */
function detailsOf({ context, attrs }: LogMessage): string {
  const details = new URLSearchParams(attrs.map(({ key, value }) => [key, value]));
  details.set('com.docker.swarm.node.id', context.nodeId);
  details.set('com.docker.swarm.service.id', context.serviceId);
  details.set('com.docker.swarm.task.id', context.taskId);
  details.sort();
  return details.toString().replaceAll('&', ',');
}

function frame(type: number, prefix: string, data: Uint8Array, { tty }: Format): Buffer {
  const header = Buffer.alloc(tty ? 0 : 8);
  const bytes = Buffer.concat([header, Buffer.from(prefix), data]);
  if (!tty) {
    bytes[0] = type;
    bytes.writeUInt32BE(bytes.length - header.length, 4);
  }
  return bytes;
}

/** The frames of a batch, in one chunk. */
function framesOf(messages: readonly LogMessage[], format: Format): Buffer {
  const known = new Map<string, string>();
  const details = (message: LogMessage): string => {
    if (message.attrs.length > 0) return detailsOf(message);
    const { nodeId, serviceId, taskId } = message.context;
    return known.getOrInsertComputed(`${nodeId} ${serviceId} ${taskId}`, () => detailsOf(message));
  };
  const framed = messages.map((message) => {
    const time = format.timestamps && fixedTime(message.timestamp ?? { seconds: 0, nanos: 0 });
    const prefix = `${time ? `${time} ` : ''}${format.details ? `${details(message)} ` : ''}`;
    const type = message.stream === LogStream.LOG_STREAM_STDERR ? FRAME.stderr : FRAME.stdout;
    return frame(type, prefix, message.data, format);
  });
  return Buffer.concat(framed);
}

async function* frames(reader: LogReader, format: Format): AsyncGenerator<Buffer, void> {
  try {
    for await (const messages of reader.batches()) yield framesOf(messages, format);
  } catch (error) {
    const known = asApiError(error);
    if (known === undefined) throw error;
    yield frame(FRAME.error, `Error grabbing logs: ${known.message}\n`, new Uint8Array(), format);
  }
}

async function sendLogs(
  { query, version, signal }: Request,
  { cluster }: Context,
  find: () => Promise<Source>,
): Promise<Response> {
  const options = optionsOf(query);
  const { selector, spec } = await find();
  const tty = spec.runtime?.case === 'container' && spec.runtime.value.tty;
  const messages = new LogReader(
    cluster,
    { selector, options },
    // Docker's format has no place for a notice: an error frame would end the client.
    { signal, onOutage: () => undefined, before: () => Promise.resolve() },
  );
  const type = tty || version < MULTIPLEXED_TYPE_SINCE ? 'raw' : 'multiplexed';
  const format = { timestamps: query.flag('timestamps'), details: query.flag('details'), tty };
  return stream(`application/vnd.docker.${type}-stream`, frames(messages, format));
}

export const LOG_ROUTES: readonly Route[] = [
  {
    method: 'GET',
    path: '/services/{id}/logs',
    readOnly: true,
    handle: (request, context) =>
      sendLogs(request, context, async () => {
        const { id, spec } = await serviceOf(context.cluster.control, request.param('id'));
        return { selector: { serviceIds: [id] }, spec: spec.task };
      }),
  },
  {
    method: 'GET',
    path: '/tasks/{id}/logs',
    readOnly: true,
    handle: (request, context) =>
      sendLogs(request, context, async () => {
        const { id, spec } = await taskOf(context.cluster.control, request.param('id'));
        return { selector: { taskIds: [id] }, spec };
      }),
  },
];
