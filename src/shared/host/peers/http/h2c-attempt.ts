/** A request to a task over HTTP/2 without TLS, with trailers, as gRPC needs it. */
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from 'node:http2';
import { whyOf } from '../../../kit/why.ts';
import type { Receiver, TaskRequest } from './attempt.ts';
import { TASK_HTTP } from './limits.ts';
import { type ResponseHeaders, StreamAttempt } from './stream-attempt.ts';
import { whenConnected } from './streams.ts';

/** A busy task may take longer for its settings than its kernel does to accept. */
const SETTINGS_MS = 5 * TASK_HTTP.connectMs;

export function openH2c(origin: string): ClientHttp2Session {
  // Not inline, because the types of Node.js lack `strictSingleValueFields` here.
  const options = {
    settings: { enablePush: false, maxHeaderListSize: TASK_HTTP.headerBytes },
    strictSingleValueFields: false,
    maxSessionMemory: 256,
  };
  const session = connect(origin, options);
  session.on('error', () => session.destroy());
  session.setTimeout(TASK_HTTP.h2cIdleMs, () => session.close());
  return session;
}

export class H2cAttempt extends StreamAttempt {
  #hasResponse = false;

  constructor(session: ClientHttp2Session, request: TaskRequest, receiver: Receiver) {
    super(receiver);
    void whenConnected(session, SETTINGS_MS).then((problem) => {
      if (this.isOver) return undefined;
      const isClosed = problem !== '' || session.closed || session.destroyed;
      return isClosed
        ? this.fail('unsent', problem || 'the connection was closed')
        : this.#send(session, request);
    });
  }

  protected onResponse(stream: ClientHttp2Stream, head: ResponseHeaders, isEmpty: boolean): void {
    const { ':status': status = 0, ...headers } = head;
    this.#hasResponse = true;
    this.relay(stream, (trailers) => trailers);
    this.receiver.onHead(status, headers, isEmpty);
  }

  #send(session: ClientHttp2Session, request: TaskRequest): void {
    const { method, path, headers, hasBody, timeoutMs } = request;
    const [, host = '', ...rest] = headers;
    const head = [':method', method, ':scheme', 'http', ':authority', host, ':path', path];
    let stream: ClientHttp2Stream;
    try {
      stream = session.request([...head, 'te', 'trailers', ...rest], { endStream: !hasBody });
    } catch (error) {
      return this.fail('invalid', whyOf(error));
    }
    this.watch(stream);
    const startTimer = (): void => {
      if (this.#hasResponse || this.isOver) return;
      this.timer = setTimeout(() => this.fail('timeout', 'no response in time'), timeoutMs);
    };
    if (hasBody) this.receiver.sendBody(stream.once('finish', startTimer));
    else startTimer();
  }
}
