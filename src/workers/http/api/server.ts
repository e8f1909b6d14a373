/** The managers' HTTP listener: checks each request's origin and token, then runs its route. */
import { X509Certificate } from 'node:crypto';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import https from 'node:https';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { ConsoleTls } from '../../../shared/lanes/http.ts';
import { ApiError } from '../docker/errors.ts';
import { NO_BODY, readBody } from '../docker/read-body.ts';
import { json, jsonLine, type Response } from '../docker/responses.ts';
import { pathPattern } from '../docker/router.ts';
import type { LaneCalls } from '../lane-calls.ts';
import { clusterOverLane } from '../lane-cluster.ts';
import { reportedFailure } from './errors.ts';
import type { PublicRoute, Route, SocketRoute } from './handler.ts';
import { checkedUrl } from './origin.ts';
import { inTurn } from '../docker/connections.ts';
import { Callers } from './callers.ts';

/** The limits of a body are those of Docker's API. */
const LIMITS = {
  headBytes: 16 << 10,
  /** Of a request without a token. */
  publicBodyBytes: 1024,
  /** For the TLS handshake, and again for the URL and the headers. */
  receiveMs: 10_000,
  idleMs: 120_000,
} as const;

const HEADERS = {
  'Cache-Control': 'no-store',
  'Content-Security-Policy': "default-src 'none'; frame-ancestors 'none'",
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'same-origin',
  'X-Content-Type-Options': 'nosniff',
} as const;

export type ConsoleServerOptions = {
  readonly routes: readonly Route[];
  readonly sockets: readonly SocketRoute[];
  /** For a browser that opens a path without a route. */
  readonly notFoundPage: PublicRoute['handlePublic'];
  readonly calls: Pick<LaneCalls, 'withToken' | 'call'>;
  /** Errors that are defects of a handler. */
  readonly onError: (error: unknown) => void;
};

function bearerOf({ headers }: IncomingMessage): string {
  const bearer = /^Bearer +(\S+)$/i.exec(headers.authorization ?? '')?.[1];
  if (bearer !== undefined) return bearer;
  throw new ApiError(
    401,
    'the request has no token; send "Authorization: Bearer TOKEN" with a token from "skein token create"',
  );
}

async function publicBodyOf(incoming: IncomingMessage): Promise<Buffer> {
  if (incoming.method !== 'POST') return NO_BODY;
  if (Number(incoming.headers['content-length']) <= LIMITS.publicBodyBytes)
    return await readBody(incoming);
  throw new ApiError(
    413,
    `a request without a token needs a Content-Length of at most ${LIMITS.publicBodyBytes} bytes`,
  );
}

async function send(outgoing: ServerResponse, { status, headers, body }: Response): Promise<void> {
  if (body instanceof Uint8Array) {
    outgoing.writeHead(status, { ...HEADERS, ...headers, 'Content-Length': body.length }).end(body);
    return;
  }
  outgoing.writeHead(status, { ...HEADERS, ...headers }).flushHeaders();
  await pipeline(body, outgoing);
}

export class ConsoleServer {
  readonly #options: ConsoleServerOptions;
  readonly #routes: readonly { readonly route: Route; readonly pattern: RegExp }[];
  #server: http.Server | undefined;
  #tls: (ConsoleTls & { readonly certificate: X509Certificate }) | undefined;
  readonly #callers = new Callers();

  constructor(options: ConsoleServerOptions) {
    this.#options = options;
    this.#routes = options.routes.map((route) => ({ route, pattern: pathPattern(route.path) }));
  }

  /** Either all connections use TLS or none does. The certificate may change between them. */
  serve(socket: Socket, tls: ConsoleTls | undefined): void {
    socket.on('error', () => socket.destroy());
    this.#callers.add(socket, tls !== undefined);
    const server = (this.#server ??= this.#newServer(tls !== undefined));
    if (tls !== undefined && server instanceof https.Server && tls.cert !== this.#tls?.cert) {
      server.setSecureContext({ ...tls, minVersion: 'TLSv1.2' });
      this.#tls = { ...tls, certificate: new X509Certificate(tls.cert) };
    }
    server.emit('connection', socket);
  }

  close(): void {
    this.#server?.close();
  }

  #newServer(isTls: boolean): http.Server {
    const options = {
      maxHeaderSize: LIMITS.headBytes,
      headersTimeout: LIMITS.receiveMs,
      connectionsCheckingInterval: LIMITS.receiveMs / 2,
      keepAliveTimeout: LIMITS.idleMs,
      shouldUpgradeCallback: ({ url }: IncomingMessage) => this.#socketRoute(url) !== undefined,
    };
    const server = isTls
      ? https.createServer({ ...options, handshakeTimeout: LIMITS.receiveMs })
      : http.createServer(options);
    server.on('request', (incoming, outgoing) =>
      inTurn(incoming, outgoing, () => void this.#respond(incoming, outgoing)),
    );
    server.on('upgrade', (incoming, socket, head) => void this.#upgrade(incoming, socket, head));
    // A server enforces its timeouts only after this event.
    server.emit('listening');
    return server;
  }

  #socketRoute(url: string | undefined): SocketRoute | undefined {
    return this.#options.sockets.find(({ path }) => path === url);
  }

  async #upgrade(incoming: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    const { onError } = this.#options;
    socket.on('error', () => socket.destroy());
    try {
      checkedUrl(incoming, this.#tls?.certificate);
      if (incoming.headers.origin === undefined) {
        throw new ApiError(403, 'cannot open a WebSocket without an Origin header');
      }
      const onToken = (id: string): void => this.#callers.identify(incoming.socket, id);
      await this.#socketRoute(incoming.url)?.open({ incoming, socket, head, onError, onToken });
    } catch (error) {
      const { status, ...failure } = reportedFailure(error, onError);
      const headers = 'Connection: close\r\nContent-Type: application/json';
      const text = `HTTP/1.1 ${status} ${http.STATUS_CODES[status]}\r\n${headers}\r\n\r\n${jsonLine(failure)}`;
      socket.end(text, () => socket.destroy());
    }
  }

  async #respond(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const closed = new AbortController();
    outgoing.on('close', () => closed.abort());
    try {
      const response = await this.#handle(incoming, outgoing, closed.signal);
      if (response.body instanceof Uint8Array) this.#callers.hold(outgoing, response.body.length);
      await send(outgoing, response);
    } catch (error) {
      if (closed.signal.aborted) return;
      if (outgoing.headersSent) outgoing.destroy();
      else await send(outgoing, this.#errorResponse(error));
    }
  }

  #errorResponse(error: unknown): Response {
    const { status, ...body } = reportedFailure(error, this.#options.onError);
    const response = json(body, status);
    if (status !== 401) return response;
    // A client without a token keeps no connection open.
    const challenge = { 'WWW-Authenticate': 'Bearer', Connection: 'close' };
    return { ...response, headers: { ...response.headers, ...challenge } };
  }

  async #handle(
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    signal: AbortSignal,
  ): Promise<Response> {
    const url = checkedUrl(incoming, this.#tls?.certificate);
    const matches = this.#routes.filter((each) => each.pattern.test(url.pathname));
    const { route, pattern } = matches.find((each) => each.route.method === incoming.method) ?? {};
    const params = pattern?.exec(url.pathname)?.groups ?? {};
    const { calls: trusted, onError } = this.#options;
    const common = { params, signal, trusted, headers: incoming.headers };
    if (route !== undefined && 'handlePublic' in route) {
      return await route.handlePublic({ ...common, body: await publicBodyOf(incoming) });
    }
    const wantsPage = incoming.method === 'GET' && incoming.headers.accept?.includes('text/html');
    if (matches.length === 0 && wantsPage === true)
      return await this.#options.notFoundPage({ ...common, body: NO_BODY });
    const calls = this.#options.calls.withToken(bearerOf(incoming));
    const cluster = clusterOverLane(calls);
    const { token } = await cluster.tokens.Identify({}, { signal });
    this.#callers.identify(incoming.socket, token.id);
    if (route === undefined) {
      const allowed = matches.map((each) => each.route.method).join(', ');
      if (allowed === '') throw new ApiError(404, 'page not found');
      const response = this.#errorResponse(new ApiError(405, `use ${allowed} for this path`));
      return { ...response, headers: { ...response.headers, Allow: allowed } };
    }
    const body =
      incoming.method === 'POST'
        ? await readBody(incoming, this.#callers.hold(outgoing, 0))
        : NO_BODY;
    const disconnect = (): void => void incoming.socket.destroy();
    return await route.handle({ ...common, url, body, token, cluster, calls, disconnect, onError });
  }
}
