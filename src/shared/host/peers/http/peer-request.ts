/** Serves an HTTP request that an entry node has sent for one of this node's tasks. */
import type { IncomingHttpHeaders } from 'node:http';
import type { ServerHttp2Stream } from 'node:http2';
import type { Duplex, Writable } from 'node:stream';
import {
  type Attempt,
  type Backend,
  type Failure,
  mayHaveTrailers,
  type Receiver,
  type TaskRequest,
} from './attempt.ts';
import type { Gateway } from './gateway.ts';
import { encodeField, PEER_HEADER, readRequest } from './peer-protocol.ts';
import { type OnWritten, writeLent } from './read-buffer.ts';
import { cutOff, join } from './streams.ts';
import { addTag } from './affinity.ts';
import type { Account } from '../accounts.ts';

/** Counts the stream until it closes; undefined at the limit. */
export type Admit = (serviceId: string, port: number) => Account | undefined;

export function servePeerRequest(
  gateway: Gateway,
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  admit: Admit,
): void {
  if (stream.destroyed || stream.closed) return;
  const request = readRequest(headers[PEER_HEADER.request]);
  if (request === undefined) return refuse(stream, 'invalid', 'malformed request from a node');
  const { serviceId, port } = request;
  if (gateway.balancer(serviceId, port) === undefined) return refuse(stream, 'unsent', NO_TASK);
  const account = admit(serviceId, port);
  if (account === undefined) return refuse(stream, 'unsent', 'too many requests in progress');
  // As received, as parsed and as forwarded.
  account.charge(3 * String(headers[PEER_HEADER.request]).length);
  new PeerRequest(gateway, stream, request, account).send(NO_TASK);
}

const NO_TASK = 'no healthy task';

function refuse(stream: ServerHttp2Stream, failure: Failure, reason: string): void {
  const field = JSON.stringify([failure, reason.slice(0, 200).replace(/[^ -~]/g, '?')]);
  stream.respond({ ':status': 502, [PEER_HEADER.failure]: field }, { endStream: true });
}

class PeerRequest implements Receiver {
  readonly account: Account;
  readonly #gateway: Gateway;
  readonly #stream: ServerHttp2Stream;
  readonly #request: TaskRequest;
  #tried: Set<string> | undefined;
  #backend: Backend | undefined;
  #attempt: Attempt | undefined;
  #isBodySent = false;
  #hasTrailers = false;

  constructor(gateway: Gateway, stream: ServerHttp2Stream, request: TaskRequest, account: Account) {
    this.account = account;
    this.#gateway = gateway;
    this.#stream = stream;
    this.#request = request;
    stream.on('close', () => this.#attempt?.abort());
    stream.on('drain', () => this.#attempt?.resume());
  }

  /** `reason` is reported if no task is left to try. */
  send(reason: string): void {
    const { serviceId, port } = this.#request;
    this.#backend = this.#gateway.balancer(serviceId, port)?.next(this.#request, this.#tried);
    if (this.#backend === undefined) refuse(this.#stream, 'unsent', reason);
    else this.#attempt = this.#backend.send(this.#request, this);
  }

  sendBody(to: Writable): void {
    const stream = this.#stream;
    if (this.#isGone()) return;
    this.#isBodySent = true;
    stream.additionalHeaders({ ':status': 100 });
    stream.once('end', () => void (this.#isGone() || to.end())).pipe(to, { end: false });
    to.once('close', () => stream.unpipe(to).resume());
  }

  onHints(headers: IncomingHttpHeaders): void {
    const field = encodeField(headers);
    if (field === undefined || this.#isGone()) return;
    this.#stream.additionalHeaders({ ':status': 103, [PEER_HEADER.hints]: field });
  }

  onHead(status: number, headers: IncomingHttpHeaders, isEmpty: boolean): void {
    addTag(headers, this.#request, this.#backend);
    this.#hasTrailers = mayHaveTrailers(this.#request, headers);
    if (this.#respond([status, headers, isEmpty], this.#hasTrailers)) return;
    this.#attempt?.abort();
  }

  onData(chunk: Buffer, onWritten?: OnWritten): boolean {
    this.account.moved(chunk.length);
    return this.#isGone() || writeLent(this.#stream, chunk, onWritten);
  }

  onEnd(trailers: IncomingHttpHeaders | undefined): void {
    const stream = this.#stream;
    if (this.#isGone()) return;
    if (this.#hasTrailers) {
      const field = trailers && encodeField(trailers);
      stream.once('wantTrailers', () =>
        stream.sendTrailers(field === undefined ? {} : { [PEER_HEADER.trailers]: field }),
      );
    }
    stream.end();
  }

  onUpgrade(headers: IncomingHttpHeaders, task: Duplex): void {
    addTag(headers, this.#request, this.#backend);
    this.account.setTask(task);
    if (this.#respond([101, headers, false], false)) join(this.#stream, task);
    else task.destroy();
  }

  onFailure(failure: Failure, reason: string): void {
    if (this.#isGone()) return;
    if (this.#stream.headersSent) return cutOff(this.#stream);
    if (failure !== 'unsent') return refuse(this.#stream, failure, reason);
    if (this.#isBodySent) return refuse(this.#stream, 'lost', reason);
    const key = this.#backend?.key ?? '';
    this.#gateway.suspects.mark(key, performance.now());
    (this.#tried ??= new Set()).add(key);
    this.send(reason);
  }

  #isGone(): boolean {
    return this.#stream.destroyed || this.#stream.closed;
  }

  #respond(head: unknown, waitForTrailers: boolean): boolean {
    if (this.#isGone()) return false;
    const field = encodeField(head);
    const load = this.#gateway.countRequests(this.#request.serviceId, this.#request.port);
    if (field === undefined) refuse(this.#stream, 'lost', "the response's headers are too large");
    else
      this.#stream.respond(
        { ':status': 200, [PEER_HEADER.response]: field, [PEER_HEADER.load]: load },
        { waitForTrailers },
      );
    return field !== undefined;
  }
}
