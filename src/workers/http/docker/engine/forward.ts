/** Passes a request to the engine and its response back, as streams. */
import type {
  ClientRequest,
  IncomingHttpHeaders,
  IncomingMessage,
  ServerResponse,
} from 'node:http';
import type { Duplex } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { notFoundText } from './engine-paths.ts';
import { enterContainer } from './enter-container.ts';
import { ApiError } from '../errors.ts';
import { engineFailure, isAbsent, type LocalEngine } from './local-engine.ts';
import { closeSoon, responseHead } from '../raw-response.ts';
import { NEWEST_VERSION, type Target } from '../versions.ts';

export type Forwarded = {
  readonly incoming: IncomingMessage;
  readonly target: Target;
  readonly signal: AbortSignal;
  /** The body, if it has been read already. */
  readonly body?: Buffer | undefined;
};

/** `upgraded` is the engine's connection after a 101 response. */
type Reply = { readonly response: IncomingMessage; readonly upgraded?: Duplex };

/** These describe one connection, not the message. */
const PER_CONNECTION = new Set(['connection', 'keep-alive', 'upgrade', 'expect', 'te']);

/** Repeated headers stay apart: BuildKit's `/session` names one method in each. */
const endToEnd = ({ headersDistinct }: IncomingMessage): IncomingHttpHeaders =>
  Object.fromEntries(
    Object.entries(headersDistinct)
      .filter(([name]) => !PER_CONNECTION.has(name))
      .map(([name, values]) => [name, values?.length === 1 ? values[0] : values]),
  );

function responseHeaders(response: IncomingMessage): IncomingHttpHeaders {
  const { 'transfer-encoding': _, ...headers } = endToEnd(response);
  return { ...headers, 'api-version': `1.${NEWEST_VERSION}` };
}

function noEngine(method: string, path: string): ApiError {
  const notFound = notFoundText(method, path);
  if (notFound !== undefined) return new ApiError(404, notFound);
  return new ApiError(
    501,
    `cannot serve ${method} ${path}: Skein finds no Docker Engine on this machine that it can use. ` +
      'Start one, or name its socket with --engine-addr',
  );
}

const replyOf = (request: ClientRequest, absent: () => ApiError): Promise<Reply> =>
  new Promise((resolve, reject) => {
    request.on('error', (error) => reject(isAbsent(error) ? absent() : engineFailure(error)));
    request.on('response', (response) => resolve({ response }));
    request.on('upgrade', (response, upgraded, head) => {
      upgraded.unshift(head);
      resolve({ response, upgraded });
    });
  });

async function exchange(
  engine: LocalEngine,
  { incoming, target, signal, body }: Forwarded,
  headers: IncomingHttpHeaders,
): Promise<Reply> {
  const { method = 'GET' } = incoming;
  const { rawPath, rawQuery, version } = target;
  const path = rawQuery === '' ? rawPath : `${rawPath}?${rawQuery}`;
  const request = await engine.request({ method, path, version, signal, headers });
  if (request === undefined) throw noEngine(method, target.path);
  if (body !== undefined) request.end(body);
  else {
    // After a body of known length, `end` would write zero bytes. That fails with EPIPE, and the response is lost,
    // if the engine has already answered and closed.
    incoming.pipe(request, { end: !(Number(headers['content-length']) > 0) });
    // The engine may respond and close before it has read the whole body.
    request.once('close', () => incoming.unpipe(request).resume());
  }
  return replyOf(request, () => noEngine(method, target.path));
}

export async function forward(
  engine: LocalEngine,
  forwarded: Forwarded,
  outgoing: ServerResponse,
): Promise<void> {
  using _ = await enterContainer(engine, forwarded);
  const { response } = await exchange(engine, forwarded, endToEnd(forwarded.incoming));
  const headers = responseHeaders(response);
  outgoing.writeHead(response.statusCode ?? 502, headers);
  // Clients of `wait`, `logs` and `stats` act on the headers before any of the body exists.
  if (headers['content-length'] === undefined) outgoing.flushHeaders();
  await pipeline(response, outgoing).catch((error: unknown) => {
    throw engineFailure(error);
  });
}

/** Each direction ends on its own: `docker exec -i` closes its input and then reads the output. */
function join(client: Duplex, engine: Duplex): void {
  engine.allowHalfOpen = true;
  // An engine that closes with unread input resets the connection after its last output.
  engine.on('error', () => engine.destroy());
  engine.once('end', () => engine.destroy());
  engine.once('close', () => {
    for (let rest = engine.read(); rest !== null; rest = engine.read()) client.write(rest);
    client.unpipe(engine).resume();
    client.end(() => closeSoon(client));
  });
  client.once('close', () => engine.destroy());
  client.pipe(engine);
  engine.pipe(client, { end: false });
}

/**
 * For `attach`, `exec` and BuildKit, which turn the connection into a raw stream.
 *
 * @throws ApiError before anything was written to `client`
 */
export async function forwardUpgrade(
  engine: LocalEngine,
  forwarded: Forwarded,
  client: Duplex,
): Promise<void> {
  using _ = await enterContainer(engine, forwarded);
  const { headers } = forwarded.incoming;
  const upgrade = { connection: 'Upgrade', upgrade: headers.upgrade ?? '' };
  const { response, upgraded } = await exchange(engine, forwarded, {
    ...endToEnd(forwarded.incoming),
    ...upgrade,
  });
  if (upgraded !== undefined) {
    client.write(responseHead(101, { ...response.headers, ...responseHeaders(response) }));
    return join(client, upgraded);
  }
  client.write(
    responseHead(response.statusCode ?? 502, { ...responseHeaders(response), connection: 'close' }),
  );
  await pipeline(response, client, { end: false }).then(
    () => client.end(() => closeSoon(client)),
    () => client.destroy(),
  );
}
