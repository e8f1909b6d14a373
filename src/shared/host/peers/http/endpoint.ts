/** The connections to one port of one task, or to a Docker Engine's published port. */
import type { ClientHttp2Session } from 'node:http2';
import type { Pool } from 'undici';
import type { ListenAddress } from '../../../lanes/edge.ts';
import type { Attempt, Backend, Receiver, TaskRequest } from './attempt.ts';
import { H2cAttempt, openH2c } from './h2c-attempt.ts';
import { Http1Attempt, openPool } from './http1-attempt.ts';

export class Endpoint implements Backend {
  readonly key: string;
  readonly #origin: string;
  readonly #onIdle: () => void;
  #pool: Pool | undefined;
  #session: ClientHttp2Session | undefined;
  /** Requests in progress, excluding open WebSockets. */
  #requests = 0;
  #isRetired = false;

  /** `onIdle` is called when the endpoint is retired and its last request has ended. */
  constructor(key: string, { host, port }: ListenAddress, onIdle: () => void = () => undefined) {
    this.key = key;
    this.#origin = `http://${host.includes(':') ? `[${host}]` : host}:${port}`;
    this.#onIdle = onIdle;
  }

  send(request: TaskRequest, receiver: Receiver): Attempt {
    const attempt =
      request.isH2c && !request.isWebSocket
        ? new H2cAttempt(this.#h2c(), request, receiver)
        : new Http1Attempt((this.#pool ??= openPool(this.#origin)), request, receiver);
    this.#requests += 1;
    attempt.onOver = this.#onOver;
    return attempt;
  }

  /** It gets no more requests. Its connections are closed after the last one. */
  retire(): void {
    this.#isRetired = true;
    if (this.#requests > 0) return;
    void this.#pool?.close();
    this.#session?.close();
    this.#onIdle();
  }

  readonly #onOver = (): void => {
    this.#requests -= 1;
    if (this.#isRetired) this.retire();
  };

  #h2c(): ClientHttp2Session {
    if (this.#session === undefined || this.#session.closed || this.#session.destroyed) {
      this.#session = openH2c(this.#origin);
    }
    return this.#session;
  }
}
