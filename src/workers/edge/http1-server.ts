/** Reads HTTP/1.1 requests from connections, with or without TLS. */
import { createServer, type IncomingMessage, type Server, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { upgradeProtocol } from './core/headers.ts';
import { answer, type Incoming, type Connection } from './incoming.ts';
import { hasBody, Http1Incoming } from './http1-incoming.ts';
import type { EdgeLimits } from './limits.ts';
import { type ConnectionAccount, requestCost } from './connection-account.ts';

type State = Connection & { readonly account: ConnectionAccount; pipelined: number };

/** Any other request with an `Upgrade` header is served without it. */
const isUpgrade = ({ headers }: IncomingMessage): boolean =>
  upgradeProtocol(headers.upgrade) !== undefined && !hasBody(headers);

export class Http1Server {
  readonly #server: Server;
  readonly #limits: EdgeLimits;
  readonly #onRequest: (client: Incoming) => void;
  readonly #states = new Map<Duplex, State>();
  #isClosing = false;

  constructor(limits: EdgeLimits, onRequest: (client: Incoming) => void) {
    this.#limits = limits;
    this.#onRequest = onRequest;
    this.#server = createServer({
      maxHeaderSize: limits.headerBytes,
      headersTimeout: limits.headersMs,
      connectionsCheckingInterval: limits.headersMs / 10,
      keepAliveTimeout: limits.idleMs,
      // An upload may take any time while it makes progress.
      requestTimeout: 0,
      // Two Host headers then make one that is invalid.
      joinDuplicateHeaders: true,
      shouldUpgradeCallback: isUpgrade,
    });
    // Beyond a count, Node.js would silently drop headers. Their size is limited.
    this.#server.maxHeadersCount = 0;
    const handle = (request: IncomingMessage, response: ServerResponse): void =>
      this.#inOrder(request, response);
    this.#server.on('request', handle).on('checkContinue', handle);
    this.#server.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head));
    // This starts the checks of the timeouts. The server itself never listens.
    this.#server.emit('listening');
  }

  accept(socket: Socket, connection: Connection, account: ConnectionAccount): void {
    this.#states.set(socket, { ...connection, account, pipelined: 0 });
    socket.on('close', () => this.#states.delete(socket));
    this.#server.emit('connection', socket);
  }

  /** Closes each connection after its next response, or when it has been idle for `graceMs`. */
  close(graceMs: number): void {
    this.#isClosing = true;
    // The server's own `close` would also destroy a connection whose last response is still being written.
    const idleMs = (this.#server.keepAliveTimeout = Math.max(1, graceMs));
    for (const socket of this.#states.keys()) {
      // Only a connection between two requests has a timeout.
      if (socket instanceof Socket && (socket.timeout ?? 0) > 0) socket.setTimeout(idleMs);
    }
  }

  /** A pipelined request waits for the response before it. */
  #inOrder(request: IncomingMessage, response: ServerResponse): void {
    const state = this.#states.get(request.socket);
    if (state === undefined) return;
    // It follows a refused upload, after which the connection is closing.
    if (request.socket.writableEnded) return void request.socket.destroy();
    if (response.socket !== null) return this.#serve(state, request, response);
    const bytes = requestCost(request.rawHeaders);
    state.account.charge(bytes);
    state.pipelined += 1;
    if (state.pipelined > this.#limits.pipelined) request.socket.destroy();
    response.once('socket', () => {
      state.account.charge(-bytes);
      state.pipelined -= 1;
      queueMicrotask(() => this.#serve(state, request, response));
    });
  }

  #serve(state: State, request: IncomingMessage, response: ServerResponse): void {
    if (this.#isClosing) response.shouldKeepAlive = false;
    const client = new Http1Incoming(state, request, response);
    state.account.addRequest(client, response);
    const coding = request.headers['transfer-encoding']?.toLowerCase() ?? 'chunked';
    // HTTP/1.0 has no chunks, so a load balancer may have found another end of this request.
    const isAmbiguous = request.httpVersion !== '1.1' && 'transfer-encoding' in request.headers;
    if (isAmbiguous) response.shouldKeepAlive = false;
    if (coding === 'chunked' && !isAmbiguous) this.#onRequest(client);
    else answer(client, { status: 501, text: 'unsupported transfer coding\n' });
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const state = this.#states.get(socket);
    socket.on('error', () => socket.destroy());
    if (state === undefined || !(socket instanceof Socket)) return void socket.destroy();
    const response = new ServerResponse(request);
    response.shouldKeepAlive = false;
    try {
      response.assignSocket(socket);
    } catch {
      // It was pipelined behind a response that is still being sent.
      return void socket.destroy();
    }
    socket.unshift(head);
    socket.on('drain', () => response.emit('drain'));
    response.once('finish', () => socket.destroySoon());
    const client = new Http1Incoming(
      state,
      request,
      response,
      upgradeProtocol(request.headers.upgrade),
    );
    state.account.addRequest(client, socket);
    this.#onRequest(client);
  }
}
