/** One request from a client to a task and back: retries, waiting for a task, and the limits on both bodies. */
import type { IncomingHttpHeaders } from 'node:http';
import type { Duplex, Writable } from 'node:stream';
import { whyOf } from '../../shared/kit/why.ts';
import {
  type Attempt,
  type Backend,
  type Failure,
  isRepeatable,
  mayHaveTrailers,
  type Receiver,
  type TaskRequest,
} from '../../shared/host/peers/http/attempt.ts';
import type { OnWritten } from '../../shared/host/peers/http/read-buffer.ts';
import { cutOff, join } from '../../shared/host/peers/http/streams.ts';
import { answer, type Incoming, type IncomingEvents, type ResponseHead } from './incoming.ts';
import { bodilessHeaders, responseHeaders } from './core/headers.ts';
import type { Answer } from './core/router.ts';
import type { Destinations } from './destinations.ts';
import type { EdgeLimits } from './limits.ts';
import type { Outages } from './outages.ts';
import { addTag } from '../../shared/host/peers/http/affinity.ts';
import type { Account } from '../../shared/host/peers/accounts.ts';

export const TOO_LARGE: Answer = { status: 413, text: 'the request body is too large\n' };
const TOO_SLOW: Answer = { status: 408, text: 'the request body did not arrive in time\n' };

export const ANSWERS: Readonly<Record<Failure, Answer>> = {
  unsent: { status: 503, text: 'the service is not available\n' },
  lost: { status: 502, text: 'the service did not send a valid response\n' },
  timeout: { status: 504, text: 'the service did not respond in time\n' },
  invalid: { status: 400, text: 'invalid request\n' },
};

export type ExchangeContext = {
  readonly destinations: Destinations;
  readonly limits: EdgeLimits;
  readonly outages: Outages;
  readonly onFailure: (serviceId: string, status: number, reason: string) => void;
};

/** Takes a response's body instead of the client, and passes it on changed. */
export type BodyFilter = {
  isFull(): boolean;
  write(chunk: Buffer): boolean;
  /** Calls `onEnd` when it has passed on everything. */
  end(onEnd: () => void): void;
};

/** May change the headers of a task's response. A `BodyFilter` calls `onDrain` when it can take more. */
export type ResponseFilter = (
  status: number,
  head: ResponseHead,
  isEmpty: boolean,
  onDrain: () => void,
) => BodyFilter | undefined;

export class Exchange implements Receiver, IncomingEvents {
  readonly account: Account | undefined;
  readonly #context: ExchangeContext;
  readonly #client: Incoming;
  readonly #request: TaskRequest;
  readonly #filter: ResponseFilter | undefined;
  #body: BodyFilter | undefined;
  #maxBodyBytes = 0;
  #onOver: (() => void) | undefined;
  #backend: Backend | undefined;
  #attempt: Attempt | undefined;
  #tried: Set<string> | undefined;
  #reason = 'no healthy task';
  #holdUntilMs: number | undefined;
  #extraHoldMs = 0;
  #losses = 0;
  #stopBody: (() => void) | undefined;
  #stalled: NodeJS.Timeout | undefined;
  #hasHead = false;
  #isOver = false;

  constructor(
    context: ExchangeContext,
    client: Incoming,
    request: TaskRequest,
    filter?: ResponseFilter,
  ) {
    this.#context = context;
    this.#client = client;
    this.#request = request;
    this.#filter = filter;
    this.account = client.trace.account;
    if (this.account !== undefined) this.account.group = request.serviceId;
  }

  /** `maxBodyBytes` is 0 for no limit. */
  start(maxBodyBytes: number, onOver: () => void): void {
    this.#maxBodyBytes = maxBodyBytes;
    this.#onOver = onOver;
    this.#client.watch(this);
    this.#send();
  }

  sendBody(to: Writable): void {
    const from = this.#client.body();
    let bytes = 0;
    // A gRPC stream may be silent for any time.
    const silence = this.#request.isH2c
      ? undefined
      : setTimeout(() => {
          if (from.isPaused()) silence?.refresh();
          else this.#refuse(TOO_SLOW);
        }, this.#context.limits.stallMs);
    const onData = (chunk: Buffer): void => {
      bytes += chunk.length;
      this.account?.moved(chunk.length);
      silence?.refresh();
      if (this.#maxBodyBytes > 0 && bytes > this.#maxBodyBytes) this.#refuse(TOO_LARGE);
      else if (!to.write(chunk)) from.pause();
    };
    const onEnd = (): void => {
      clearTimeout(silence);
      if (this.#client.isGone) this.onClose();
      else to.end();
    };
    to.on('drain', () => {
      silence?.refresh();
      from.resume();
    });
    from.on('data', onData).once('end', onEnd);
    this.#stopBody = () => {
      clearTimeout(silence);
      from.off('data', onData).off('end', onEnd).resume();
    };
    // An HTTP/2 stream with an empty body ends before anything reads it.
    if (from.readableEnded) onEnd();
  }

  onHints(headers: IncomingHttpHeaders): void {
    this.#client.hints(bodilessHeaders(headers));
  }

  onHead(status: number, headers: IncomingHttpHeaders, isEmpty: boolean): void {
    const { serviceId } = this.#request;
    if (this.#backend !== undefined) this.#context.destinations.succeeded(this.#backend, serviceId);
    this.#context.outages.end(this.#request);
    try {
      const rest = mayHaveTrailers(this.#request, headers) ? 'body and trailers' : 'body';
      addTag(headers, this.#request, this.#backend);
      const head = responseHeaders(headers);
      this.#body = this.#filter?.(status, head, isEmpty, () => this.onDrain());
      this.#client.head(status, head, isEmpty ? 'nothing' : rest);
      this.#hasHead = true;
    } catch (error) {
      this.#fail('lost', whyOf(error));
    }
  }

  onData(chunk: Buffer, onWritten?: OnWritten): boolean {
    this.account?.moved(chunk.length);
    if (this.#body?.write(chunk) ?? this.#client.write(chunk, onWritten)) return true;
    this.#stalled ??= setTimeout(() => this.#cut(), this.#context.limits.stallMs);
    return false;
  }

  onEnd(trailers: IncomingHttpHeaders | undefined): void {
    this.#end();
    const body = this.#body;
    this.#body = undefined;
    if (body !== undefined) return body.end(() => this.onEnd(trailers));
    try {
      this.#client.end(trailers && bodilessHeaders(trailers));
    } catch (error) {
      this.#context.onFailure(this.#request.serviceId, 502, whyOf(error));
      this.#client.cut();
    }
  }

  onUpgrade(headers: IncomingHttpHeaders, task: Duplex): void {
    this.#context.outages.end(this.#request);
    try {
      addTag(headers, this.#request, this.#backend);
      const head = bodilessHeaders(headers);
      this.#filter?.(101, head, true, () => undefined);
      const client = this.#client.upgrade(head);
      if (client === undefined) throw new Error('the task has switched protocols unasked');
      this.#end();
      this.account?.setTask(task);
      join(client, task);
    } catch (error) {
      cutOff(task.on('error', () => task.destroy()));
      this.#fail('lost', whyOf(error));
    }
  }

  /** Repeats only what no task has seen, or what is safe to repeat (EDG8). */
  onFailure(failure: Failure, reason: string): void {
    const { destinations, limits } = this.#context;
    if (failure === 'timeout') {
      const seconds = this.#request.timeoutMs / 1000;
      return this.#fail(failure, `no response within the route's "timeout" of ${seconds}s`);
    }
    if (failure === 'lost') this.#losses += 1;
    const isUnsent = failure === 'unsent' && this.#stopBody === undefined;
    const isSafe = failure === 'lost' && isRepeatable(this.#request) && this.#losses < limits.sends;
    if (this.#hasHead || this.#backend === undefined || !(isUnsent || isSafe)) {
      return this.#fail(failure === 'unsent' ? 'lost' : failure, reason);
    }
    if (isUnsent) destinations.failed(this.#backend);
    (this.#tried ??= new Set()).add(this.#backend.key);
    this.#reason = reason;
    this.#send();
  }

  onDrain(): void {
    if (this.#body?.isFull() === true) return void this.#stalled?.refresh();
    clearTimeout(this.#stalled);
    this.#stalled = undefined;
    this.#attempt?.resume();
  }

  onClose(): void {
    this.#end();
  }

  #send(): void {
    this.#backend = this.#context.destinations.next(this.#request, this.#tried);
    this.#attempt = this.#backend?.send(this.#request, this);
    if (this.#attempt === undefined) void this.#hold();
  }

  async #hold(): Promise<void> {
    const { destinations, limits } = this.#context;
    this.#holdUntilMs ??= performance.now() + limits.holdMs;
    // The last task may use up its stop grace period before the next one starts.
    if (destinations.isStopping(this.#request.serviceId)) this.#extraHoldMs = 2 * limits.holdMs;
    const untilMs = this.#holdUntilMs + this.#extraHoldMs;
    const mayTry = await destinations.wait(this.#request.serviceId, untilMs, limits.held);
    if (this.#isOver) return;
    this.#tried = undefined;
    if (mayTry) return this.#send();
    this.#context.outages.begin(this.#request, this.#reason);
    this.#fail('unsent', this.#reason);
  }

  #fail(failure: Failure, reason: string): void {
    if (this.#isOver) return;
    const response = ANSWERS[failure];
    if ((failure === 'timeout' || failure === 'lost') && !this.#hasHead)
      this.#context.outages.unanswered(this.#request, failure);
    if (failure !== 'invalid') {
      this.#client.trace.error = reason;
      this.#context.onFailure(this.#request.serviceId, response.status, reason);
    }
    this.#refuse(response);
  }

  #refuse(response: Answer): void {
    if (this.#hasHead) return this.#cut();
    this.#end();
    answer(this.#client, response);
  }

  #cut(): void {
    this.#end();
    this.#client.cut();
  }

  #end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    clearTimeout(this.#stalled);
    this.#stopBody?.();
    this.#attempt?.abort();
    this.#onOver?.();
  }
}
