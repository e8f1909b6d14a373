/** Reads HTTP/2 requests from TLS connections. */
import {
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';
import {
  StreamWindow,
  widenConnection,
  WideStreams,
  WINDOW_BYTES,
} from '../../shared/host/flow-control.ts';
import { ignoreError } from '../../shared/host/peers/http/streams.ts';
import { answer, type Incoming, type Connection } from './incoming.ts';
import { Http2Incoming } from './http2-incoming.ts';
import type { EdgeLimits } from './limits.ts';
import { type ConnectionAccount, COST } from './connection-account.ts';

type State = {
  readonly socket: Socket;

  readonly streams: Set<ServerHttp2Stream>;
  deadlineMs: number;
};

export class Http2Server {
  readonly #limits: EdgeLimits;
  readonly #onRequest: (client: Incoming) => void;
  readonly #sessions = new Map<ServerHttp2Session, State>();
  readonly #uploads: WideStreams;
  /** Runs while there are sessions. */
  #sweeper: NodeJS.Timeout | undefined;
  #isClosing = false;

  constructor(limits: EdgeLimits, onRequest: (client: Incoming) => void) {
    this.#limits = limits;
    this.#onRequest = onRequest;
    this.#uploads = WideStreams.within(limits.memoryBytes);
  }

  accept(socket: Socket, connection: Connection, account: ConnectionAccount): void {
    account.charge(COST.http2);
    const { streams: maxConcurrentStreams, headerBytes, headersMs, idleMs } = this.#limits;
    const session = performServerHandshake(socket, {
      settings: {
        maxConcurrentStreams,
        maxHeaderListSize: headerBytes,
        initialWindowSize: WINDOW_BYTES.narrow,
      },
      // Each cookie may be a header of its own.
      maxHeaderListPairs: 1000,
      maxSessionMemory: 32,
      // Tasks do send such headers twice.
      strictSingleValueFields: false,
    });
    const state: State = { socket, streams: new Set(), deadlineMs: performance.now() + headersMs };
    this.#sessions.set(session, state);
    this.#sweeper ??= setInterval(() => this.#sweep(), headersMs / 10).unref();
    const window = new StreamWindow(session);
    widenConnection(session);
    session.on('error', () => session.destroy());
    socket.once('close', () => this.#sessions.delete(session));
    session.on(
      'stream',
      (stream: ServerHttp2Stream, headers: IncomingHttpHeaders, _flags: number, raw: string[]) => {
        state.streams.add(stream);
        if (this.#isClosing) setImmediate(() => session.close());
        state.deadlineMs = performance.now() + idleMs;
        stream.on('error', ignoreError).on('close', () => state.streams.delete(stream));
        // With an unread body, a stream that the client has reset does not close by itself.
        if (!stream.endAfterHeaders)
          stream.on('aborted', () => setImmediate(() => stream.destroy()));
        const client = new Http2Incoming(connection, stream, headers, raw);
        account.addStream(client, stream);
        const bodyBytes = client.hasBody ? Number(headers['content-length'] ?? Infinity) : 0;
        if (bodyBytes > WINDOW_BYTES.narrow) this.#uploads.add(stream, window);
        // Until the client has acknowledged the settings, the limit in them is 64 KiB.
        const bytes = raw.reduce((sum, { length }) => sum + length, 0);
        if (bytes <= headerBytes) this.#onRequest(client);
        else answer(client, { status: 431, text: 'the request headers are too large\n' });
      },
    );
  }

  /** After its next request or `graceMs`, a client is asked to finish its requests and to send new ones elsewhere. */
  close(graceMs: number): void {
    this.#isClosing = true;
    setTimeout(() => {
      for (const session of this.#sessions.keys()) session.close();
    }, graceMs).unref();
  }

  /** Pings and unfinished headers do not keep a connection open. */
  #sweep(): void {
    if (this.#sessions.size === 0) {
      clearInterval(this.#sweeper);
      this.#sweeper = undefined;
    }
    const { idleMs, headersMs } = this.#limits;
    const nowMs = performance.now();
    for (const [session, state] of this.#sessions) {
      if (state.streams.values().some((stream) => !stream.writableEnded)) {
        state.deadlineMs = nowMs + idleMs;
      } else if (nowMs >= state.deadlineMs) {
        if (session.closed || session.destroyed) state.socket.destroy();
        else session.close();
        state.deadlineMs = nowMs + headersMs / 10;
      }
    }
  }
}
