/** A request to a task over HTTP/1.1, on a pooled connection. */
import type { IncomingHttpHeaders } from 'node:http';
import { type Duplex, PassThrough } from 'node:stream';
import { type Dispatcher, errors, Pool } from 'undici';
import { Attempt, type Receiver, type TaskRequest } from './attempt.ts';
import { TASK_HTTP } from './limits.ts';

type Controller = Dispatcher.DispatchController;

export const openPool = (origin: string): Pool =>
  new Pool(origin, {
    connectTimeout: TASK_HTTP.connectMs,
    keepAliveTimeout: TASK_HTTP.idleMs,
    keepAliveMaxTimeout: TASK_HTTP.idleMs,
    keepAliveTimeoutThreshold: TASK_HTTP.idleMs / 2,
    maxHeaderSize: TASK_HTTP.headerBytes,
    // An event stream may be silent for any time.
    bodyTimeout: 0,
  });

export class Http1Attempt extends Attempt implements Dispatcher.DispatchHandler {
  readonly #body: PassThrough | null;
  #controller: Controller | undefined;

  constructor(pool: Pool, request: TaskRequest, receiver: Receiver) {
    super(receiver);
    // undici destroys the body with the error that it also passes to onResponseError.
    this.#body = request.hasBody ? new PassThrough().on('error', () => undefined) : null;
    pool.dispatch(
      {
        method: request.method,
        path: request.path,
        headers: request.headers.slice(),
        body: this.#body,
        upgrade: request.isWebSocket ? 'websocket' : null,
        headersTimeout: request.timeoutMs,
      },
      this,
    );
  }

  resume(): void {
    if (!this.isOver) this.#controller?.resume();
  }

  onRequestStart(controller: Controller): void {
    this.#controller = controller;
    if (this.isOver) this.cancel();
    else if (this.#body !== null) this.receiver.sendBody(this.#body);
  }

  onRequestUpgrade(_: Controller, _status: number, headers: IncomingHttpHeaders, task: Duplex) {
    if (this.end()) this.receiver.onUpgrade(headers, task);
    else task.destroy();
  }

  onResponseStart(_: Controller, status: number, headers: IncomingHttpHeaders): void {
    if (status >= 200 && !this.isOver) this.receiver.onHead(status, headers, false);
  }

  onResponseData(controller: Controller, chunk: Buffer): void {
    if (!this.isOver && !this.receiver.onData(chunk)) controller.pause();
  }

  onResponseEnd(): void {
    if (this.end()) this.receiver.onEnd(undefined);
  }

  onResponseError(_: Controller, error: Error): void {
    if (error instanceof errors.InvalidArgumentError) this.fail('invalid', error.message);
    else if (this.#controller === undefined) this.fail('unsent', error.message);
    else if (error instanceof errors.HeadersTimeoutError)
      this.fail('timeout', 'no response in time');
    else this.fail('lost', error.message);
  }

  protected cancel(): void {
    this.#controller?.abort(new errors.RequestAbortedError());
  }
}
