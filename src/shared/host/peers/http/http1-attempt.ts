/** A request to a task over HTTP/1.1, on a pooled connection. */
import type { IncomingHttpHeaders } from 'node:http';
import { whyOf } from '../../../kit/why.ts';
import { abandonQueues } from '../../socket-options.ts';
import { Attempt, hasConnectionLogin, type Receiver, type TaskRequest } from './attempt.ts';
import type { ConnectionEvents, Http1Connection } from './http1-connection.ts';
import { type ResponseEvents, ResponseParser } from './http1-parser.ts';
import type { Http1Pool } from './http1-pool.ts';
import { BODY_METHODS, RequestBody, requestHead } from './http1-request.ts';
import { TASK_HTTP } from './limits.ts';
import { ReadBuffer } from './read-buffer.ts';

export class Http1Attempt extends Attempt implements ConnectionEvents, ResponseEvents {
  readonly #pool: Http1Pool;
  readonly #request: TaskRequest;
  #asksFirst: boolean;
  #connection: Http1Connection | undefined;
  /** Undefined until the request is sent. */
  #parser: ResponseParser | undefined;
  #body: RequestBody | undefined;
  #timer: NodeJS.Timeout | undefined;
  /** While it is being parsed. */
  #read: ReadBuffer | undefined;
  #status = 0;
  #headers: IncomingHttpHeaders = {};

  constructor(pool: Http1Pool, request: TaskRequest, receiver: Receiver) {
    super(receiver);
    this.#pool = pool;
    this.#request = request;
    this.#asksFirst = request.expectsContinue === true;
    this.#connect();
  }

  resume(): void {
    this.#connection?.resume();
  }

  onBytes(bytes: Buffer): void {
    const parser = this.#parser;
    if (parser === undefined) return this.#lose('the task has sent data before the request');
    let used: number;
    this.#read = ReadBuffer.of(bytes);
    try {
      used = parser.push(bytes);
    } catch (error) {
      return this.#lose(`invalid response: ${whyOf(error)}`);
    } finally {
      this.#read = undefined;
    }
    if (this.isOver) return;
    if (this.#isExpectRefused()) {
      this.cancel();
      this.#asksFirst = false;
      this.#status = 0;
      this.#connect();
    } else if (this.#status === 101) this.#upgrade(bytes.subarray(used));
    else if (parser.isDone) this.#complete(parser);
  }

  onClosed(error: Error | undefined): void {
    if (error === undefined && this.#parser?.endsAtClose === true) this.#complete(this.#parser);
    else this.#lose(error?.message ?? 'the task has closed the connection');
  }

  onInterim(status: number, headers: IncomingHttpHeaders): void {
    // Such as 102, with which a task shows that it is still working.
    this.#timer?.refresh();
    this.interim(status, headers);
  }

  onHead(status: number, headers: IncomingHttpHeaders): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#status = status;
    this.#headers = headers;
    if (status !== 101 && !this.#isExpectRefused()) this.head(status, headers, false);
  }

  onData(chunk: Buffer): void {
    if (this.isOver || this.#isExpectRefused()) return;
    if (!this.receiver.onData(chunk, this.#read?.lend())) this.#connection?.pause();
  }

  protected cancel(): void {
    const connection = this.#detach();
    if (connection !== undefined) abandonQueues(connection);
    connection?.destroy();
  }

  #connect(): void {
    const connection = (this.#connection = this.#pool.take(this.#request.loginId));
    if (connection.connecting) {
      connection.user = this;
      connection.once('connect', () => this.#send(connection));
      return;
    }
    // The task may have closed it in this iteration of the event loop.
    setImmediate(() => {
      if (this.isOver) return;
      if (connection.readable) this.#send(connection);
      else this.#connect();
    });
  }

  #send(connection: Http1Connection): void {
    const { method, hasBody, timeoutMs } = this.#request;
    const head = requestHead(this.#request);
    if (head === undefined) return this.fail('invalid', 'the request is not valid in HTTP/1.1');
    connection.user = this;
    this.receiver.account?.setTask(connection);
    this.#parser = new ResponseParser(method, this);
    const expect = this.#asksFirst ? 'expect: 100-continue\r\n' : '';
    connection.write(`${head.text}${expect}\r\n`, 'latin1');
    this.#timer = setTimeout(() => {
      const waitsForClient = this.#body?.isComplete === false && connection.writableLength === 0;
      if (!waitsForClient) this.fail('timeout', 'no response in time');
    }, timeoutMs);
    if (!hasBody) return;
    this.#body = new RequestBody(connection, head.length, () => this.#timer?.refresh());
    this.#body.on('error', ({ message }) => this.fail('invalid', message));
    this.offerBody(this.#body, this.#asksFirst);
  }

  /** Some servers answer every `Expect` with 417. They get the request again without it. */
  #isExpectRefused(): boolean {
    return this.#status === 417 && this.isBodyHeld;
  }

  #upgrade(rest: Buffer): void {
    const connection = this.#connection;
    const protocol = [this.#headers.upgrade].flat().join().toLowerCase();
    if (connection === undefined || protocol !== this.#request.upgrade?.toLowerCase()) {
      return this.#lose('the task has switched to a protocol that the client did not ask for');
    }
    this.#detach();
    connection.upgrade(rest);
    this.upgraded(this.#headers, connection);
  }

  #complete({ isReusable, trailers }: ResponseParser): void {
    const { method, hasBody, upgrade } = this.#request;
    // A server that ignores the body of a GET would read it as the next request.
    const isSent = !hasBody || (this.#body?.isComplete === true && BODY_METHODS.has(method));
    const isCutShort = this.#body?.isComplete === false;
    const connection = this.#detach();
    if (isCutShort && connection !== undefined) abandonQueues(connection);
    if (isReusable && isSent && upgrade === undefined && connection?.writableLength === 0) {
      this.#release(connection);
    } else connection?.destroy();
    if (this.end()) this.receiver.onEnd(trailers);
  }

  #release(connection: Http1Connection): void {
    const { headers, loginId } = this.#request;
    if (!hasConnectionLogin(headers)) {
      const seconds = /timeout=(\d+)/.exec(String(this.#headers['keep-alive']))?.[1] ?? Infinity;
      this.#pool.release(connection, Math.min(TASK_HTTP.idleMs, (Number(seconds) * 1000) / 2));
    } else if (this.#status === 401 && loginId !== undefined) {
      this.#pool.release(connection, TASK_HTTP.loginMs, loginId);
    } else connection.destroy();
  }

  #lose(reason: string): void {
    this.fail(this.#parser === undefined ? 'unsent' : 'lost', reason);
    this.cancel();
  }

  #detach(): Http1Connection | undefined {
    const connection = this.#connection;
    clearTimeout(this.#timer);
    this.dropBody();
    this.#body?.destroy();
    if (connection !== undefined) connection.user = undefined;
    this.#connection = this.#parser = this.#timer = undefined;
    return connection;
  }
}
