/** A request that came over HTTP/1.1. */
import {
  type IncomingHttpHeaders,
  type IncomingMessage,
  type ServerResponse,
  validateHeaderName,
  validateHeaderValue,
} from 'node:http';
import type { Duplex, Readable } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { reset, resetUnlessEnded } from '../../shared/host/socket-options.ts';
import { type OnWritten, writeLent } from '../../shared/host/peers/http/read-buffer.ts';
import type { Incoming, IncomingEvents, Connection, ResponseHead } from './incoming.ts';
import { Trace } from './trace.ts';

const NO_BYTES = Buffer.alloc(0);
const ABSOLUTE = /^https?:\/\/([^/?]*)\/?(.*)$/is;
/** How long the rest of a refused upload is read before the connection is closed. */
const LINGER_MS = 5000;

export class Http1Incoming implements Incoming {
  readonly connection: Connection;
  readonly trace = new Trace();
  readonly method: string;
  readonly authority: string;
  readonly target: string;
  readonly headers: IncomingHttpHeaders;
  readonly rawHeaders: readonly string[];
  readonly hasBody: boolean;
  readonly upgradeTo: string | undefined;
  readonly expectsContinue: boolean;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;

  constructor(
    connection: Connection,
    request: IncomingMessage,
    response: ServerResponse,
    upgradeTo?: string,
  ) {
    const { headers, url = '' } = request;
    const absolute = url.startsWith('/') ? null : ABSOLUTE.exec(url);
    this.connection = connection;
    this.method = request.method ?? '';
    this.authority = absolute?.[1] ?? headers.host ?? '';
    this.target = absolute === null ? url : `/${absolute[2]}`;
    this.headers = headers;
    this.rawHeaders = request.rawHeaders;
    this.hasBody = hasBody(headers);
    this.upgradeTo = upgradeTo;
    this.expectsContinue =
      this.hasBody && headers.expect !== undefined && request.httpVersion === '1.1';
    this.#request = request;
    this.#response = response;
    response.on('close', () => this.trace.close());
  }

  get isGone(): boolean {
    return this.#response.destroyed;
  }

  watch(events: IncomingEvents): void {
    this.#response.on('drain', () => events.onDrain()).on('close', () => events.onClose());
  }

  body(): Readable {
    if (this.expectsContinue) this.#response.writeContinue();
    return this.#request;
  }

  /** Many HTTP/1.1 clients would take them for the final response (RFC 8297, section 3). */
  hints(): void {}

  head(status: number, headers: ResponseHead): void {
    const response = this.#response;
    // Otherwise a refused upload would have to be read to its end.
    if (status >= 300 && this.hasBody && !this.#request.complete) response.shouldKeepAlive = false;
    if (status === 204) delete headers['content-length'];
    response.writeHead(status, headers);
    this.trace.head(status);
    if (headers['content-length'] !== undefined) return;
    if (this.#request.httpVersion === '1.0') resetUnlessEnded(this.#request.socket);
    // An event stream may send nothing else for a long time. `flushHeaders` would encode the headers as UTF-8.
    response.write(NO_BYTES);
  }

  write(chunk: Buffer, onWritten?: OnWritten): boolean {
    this.trace.bytes += chunk.length;
    return writeLent(this.#response, chunk, onWritten);
  }

  end(trailers?: ResponseHead): void {
    if (trailers !== undefined) this.#response.addTrailers(trailers);
    if (this.hasBody && !this.#request.complete) this.#lingerAtClose();
    this.#response.end();
    this.trace.end();
  }

  upgrade(headers: ResponseHead): Duplex {
    const { socket } = this.#request;
    const all = { ...headers, connection: 'Upgrade', upgrade: this.upgradeTo ?? '' };
    // `flushHeaders` would encode them as UTF-8.
    const lines = Object.entries(all).flatMap(([name, values]) =>
      [values].flat().map((value) => {
        validateHeaderName(name);
        validateHeaderValue(name, value);
        return `${name}: ${value}\r\n`;
      }),
    );
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`, 'latin1');
    // The task may still reply after the client has ended its side.
    socket.allowHalfOpen = true;
    resetUnlessEnded(socket);
    this.trace.head(101);
    this.trace.end();
    return socket;
  }

  cut(): void {
    this.trace.cut();
    const { socket, httpVersion } = this.#request;
    // In HTTP/1.0 a normal close completes a body without a length. With TLS, the closing alert is missing.
    const needsReset = httpVersion === '1.0' && !(socket instanceof TLSSocket);
    if (needsReset && !socket.destroyed) reset(socket);
    this.#response.destroy();
  }

  /**
   * Node.js calls `destroySoon` after a connection's last response. With unread input that causes a reset, which
   * can discard the response before the client has read it (RFC 9112, section 9.6).
   */
  #lingerAtClose(): void {
    const { socket } = this.#request;
    socket.destroySoon = () => {
      const timer = setTimeout(() => socket.destroy(), LINGER_MS).unref();
      socket.once('close', () => clearTimeout(timer)).end();
    };
  }
}

export const hasBody = (headers: IncomingHttpHeaders): boolean =>
  headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0;
