/** A listener's gRPC server, with the windows and keepalive of its connections. */
import type { Http2Server, ServerHttp2Session } from 'node:http2';
import type { Socket } from 'node:net';
import { Server, ServerCredentials, type ServerOptions } from '@grpc/grpc-js';
import {
  StreamWindow,
  UNSENT_BYTES,
  widenConnection,
  WideStreams,
  WINDOW_BYTES,
} from '../../../shared/host/flow-control.ts';
import { watchSession } from '../../../shared/host/silence-watch.ts';
import { limitUnsent } from '../../../shared/host/socket-options.ts';
import { register } from './call-handlers.ts';
import type { Bound, Gate } from './calls.ts';
import { screening } from './screening.ts';
import type { Implementation } from './service.ts';

/** Of one connection. A follower may relay the logs of thousands of workers. */
const WIDE_UPLOADS_MAX = 32;
const UPLOAD_WINDOW = { narrow: WINDOW_BYTES.initial, wide: WINDOW_BYTES.command };

type ConnectionOptions = {
  /** Whether the client gets windows for large uploads. */
  readonly isWide?: boolean;
  /** A client is probed after two such periods of silence, and disconnected after three. */
  readonly keepaliveMs?: number;
};

/** A server for these services that is not bound to a port. */
export class GrpcServer {
  readonly server: Server;
  readonly #injector: ReturnType<Server['createConnectionInjector']>;
  readonly #http: Http2Server;
  /** The methods with a stream of requests. A single request is read as it arrives, so it never fills a window. */
  readonly #uploadPaths = new Set<string>();

  constructor(services: readonly Implementation[], gate: Gate, options: ServerOptions) {
    const all = services.flatMap(({ methods }) => methods.map((row): Bound => ({ ...row, gate })));
    this.server = new Server({ ...options, interceptors: [screening(all)] });
    for (const bound of all) {
      register(this.server, bound);
      if (bound.method.requestStream) this.#uploadPaths.add(bound.method.path);
    }
    this.#injector = this.server.createConnectionInjector(ServerCredentials.createInsecure());
    // A private field, because gRPC's server has no option for windows. flow-control.test.ts fails without it.
    [this.#http] = Reflect.get(this.server, 'http2Servers').keys();
  }

  serve(socket: Socket, { isWide = false, keepaliveMs }: ConnectionOptions = {}): void {
    const onSession = (session: ServerHttp2Session): void => {
      if (isWide) this.#widen(session);
      if (keepaliveMs !== undefined) keepAlive(session, socket, keepaliveMs);
    };
    // The session is created synchronously.
    this.#http.on('session', onSession);
    this.#injector.injectConnection(socket);
    this.#http.off('session', onSession);
  }

  #widen(session: ServerHttp2Session): void {
    const window = new StreamWindow(session, UPLOAD_WINDOW);
    const uploads = new WideStreams(WIDE_UPLOADS_MAX);
    window.setWide(true);
    widenConnection(session);
    session.on('stream', (stream, headers) => {
      if (this.#uploadPaths.has(headers[':path'] ?? '')) uploads.add(stream, window);
    });
  }
}

/** gRPC's own keepalive accepts only the reply to its ping, which waits behind an upload on a slow link. */
function keepAlive(session: ServerHttp2Session, socket: Socket, checkMs: number): void {
  const limits = { checkMs, probeMs: 2 * checkMs, hostMs: Infinity, processMs: 3 * checkMs };
  limitUnsent(socket, UNSENT_BYTES);
  watchSession(session, socket, limits, () => new Error('the client does not answer')).begin();
}
