/** A request that came over HTTP/2. */
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { Readable } from 'node:stream';
import { cutOff } from '../../shared/host/peers/http/streams.ts';
import { type OnWritten, writeLent } from '../../shared/host/peers/http/read-buffer.ts';
import type { Incoming, IncomingEvents, Connection, ResponseHead, Rest } from './incoming.ts';
import { Trace } from './trace.ts';

export class Http2Incoming implements Incoming {
  readonly connection: Connection;
  readonly trace = new Trace();
  readonly method: string;
  readonly authority: string;
  readonly target: string;
  readonly headers: IncomingHttpHeaders;
  readonly rawHeaders: readonly string[];
  readonly hasBody: boolean;
  /** Browsers open an HTTP/1.1 connection for a WebSocket, because extended CONNECT is not offered. */
  readonly upgradeTo = undefined;
  readonly expectsContinue: boolean;
  readonly #stream: ServerHttp2Stream;
  #hasTrailers = false;

  constructor(
    connection: Connection,
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
    rawHeaders: readonly string[],
  ) {
    this.connection = connection;
    this.method = headers[':method'] ?? '';
    this.authority = headers[':authority'] ?? headers.host ?? '';
    this.target = headers[':path'] ?? '';
    this.headers = headers;
    this.rawHeaders = rawHeaders;
    this.hasBody = !stream.endAfterHeaders && headers['content-length'] !== '0';
    this.expectsContinue = this.hasBody && headers.expect !== undefined;
    this.#stream = stream;
    stream.on('close', () => this.trace.close());
  }

  get isGone(): boolean {
    return this.#stream.destroyed || this.#stream.closed;
  }

  watch(events: IncomingEvents): void {
    this.#stream.on('drain', () => events.onDrain()).on('close', () => events.onClose());
  }

  body(): Readable {
    if (this.expectsContinue && !this.isGone) {
      this.#stream.additionalHeaders({ ':status': 100 });
    }
    return this.#stream;
  }

  hints(headers: ResponseHead): void {
    if (!this.isGone) this.#stream.additionalHeaders({ ...headers, ':status': 103 });
  }

  head(status: number, headers: ResponseHead, rest: Rest): void {
    if (this.isGone) return;
    this.#hasTrailers = rest === 'body and trailers';
    // Node.js sends no body with these, and no status above 599. RFC 9110 has clients treat those as 5xx.
    if (status === 204 || status === 205) delete headers['content-length'];
    headers[':status'] = String(status > 599 ? 500 : status);
    this.#stream.respond(headers, {
      endStream: rest === 'nothing',
      waitForTrailers: this.#hasTrailers,
    });
    this.trace.head(status);
    if (rest === 'nothing') this.trace.end();
  }

  write(chunk: Buffer, onWritten?: OnWritten): boolean {
    this.trace.bytes += chunk.length;
    // Node.js ends the stream with the headers if the status allows no body.
    return this.isGone || this.#stream.writableEnded || writeLent(this.#stream, chunk, onWritten);
  }

  end(trailers: ResponseHead = {}): void {
    const stream = this.#stream;
    if (this.isGone) return;
    if (this.#hasTrailers) stream.once('wantTrailers', () => this.#sendTrailers(trailers));
    // Node.js does not close a stream with trailers whose request was never read.
    if (this.#hasTrailers) stream.resume();
    stream.end();
    this.trace.end();
  }

  upgrade(): undefined {
    return undefined;
  }

  cut(): void {
    this.trace.cut();
    cutOff(this.#stream);
  }

  #sendTrailers(trailers: ResponseHead): void {
    try {
      this.#stream.sendTrailers(trailers);
    } catch {
      // They are invalid in HTTP/2, and the response is incomplete without them.
      this.cut();
    }
  }
}
