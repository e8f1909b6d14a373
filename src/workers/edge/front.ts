/** Takes accepted connections through TLS to the server of their protocol, within the limits on connections. */
import type { Socket } from 'node:net';
import { createServer, type Server, type TLSSocket } from 'node:tls';
import { Shares } from '../../shared/host/peers/core/shares.ts';
import { type Certificates, TLS_OPTIONS } from './certificates.ts';
import type { Incoming } from './incoming.ts';
import { Http1Server } from './http1-server.ts';
import { Http2Server } from './http2-server.ts';
import type { EdgeLimits } from './limits.ts';

const UNKNOWN_NAME = new Error('no certificate for this name');

/** A listener on `::` reports IPv4 clients in IPv6's form. */
const addressOf = ({ remoteAddress = '' }: Socket): string =>
  remoteAddress.replace(/^::ffff:(?=\d+\.)/, '');

export type FrontOptions = {
  readonly limits: EdgeLimits;
  readonly certificates: Certificates;
  readonly onRequest: (client: Incoming) => void;
  readonly onLimit: (address: string, connections: number) => void;
};

export class Front {
  readonly #options: FrontOptions;
  readonly #http1: Http1Server;
  readonly #http2: Http2Server;
  readonly #tls: Server;
  readonly #shares: Shares;
  readonly #sockets = new Set<Socket>();

  constructor(options: FrontOptions) {
    const { limits, certificates, onRequest } = options;
    this.#options = options;
    this.#shares = new Shares(limits.connections);
    this.#http1 = new Http1Server(limits, onRequest);
    this.#http2 = new Http2Server(limits, onRequest);
    // It has no certificate of its own, so a client that names no host gets no handshake either.
    this.#tls = createServer({
      ...TLS_OPTIONS,
      ALPNProtocols: ['h2', 'http/1.1', 'http/1.0'],
      SNICallback: (name, done) => {
        const context = certificates.contextFor(name);
        done(context === undefined ? UNKNOWN_NAME : null, context);
      },
      handshakeTimeout: limits.headersMs,
    });
    this.#tls.on('tlsClientError', (_error, socket) => socket.destroy());
    this.#tls.on('secureConnection', (socket) => this.#secured(socket));
  }

  accept(socket: Socket, isTls: boolean): void {
    const address = addressOf(socket);
    const free = this.#shares.take(address);
    if (free === undefined) {
      this.#options.onLimit(address, this.#shares.count(address));
      return void socket.destroy();
    }
    this.#sockets.add(socket);
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      this.#sockets.delete(socket);
      free();
    });
    if (isTls) this.#tls.emit('connection', socket);
    else this.#http1.accept(socket, { address, serverName: undefined });
  }

  /** Requests in progress continue. */
  close(): void {
    this.#http1.close();
    this.#http2.close();
  }

  destroy(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #secured(socket: TLSSocket): void {
    const serverName = typeof socket.servername === 'string' ? socket.servername.toLowerCase() : '';
    const connection = { address: addressOf(socket), serverName };
    socket.on('error', () => socket.destroy());
    socket.disableRenegotiation();
    if (socket.alpnProtocol === 'h2') this.#http2.accept(socket, connection);
    else this.#http1.accept(socket, connection);
  }
}
