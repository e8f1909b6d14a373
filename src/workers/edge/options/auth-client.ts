/** Sends the requests of forward authentication, to a service in the cluster or to a server outside it. */
import http, { type IncomingHttpHeaders } from 'node:http';
import https from 'node:https';
import { type HttpResponse, readResponse } from '../../../shared/host/http.ts';
import { budgetBytes } from '../../../shared/host/memory-budget.ts';
import type { Backend, Failure, TaskRequest } from '../../../shared/host/peers/http/attempt.ts';
import { Budget } from '../../../shared/kit/budget.ts';
import { authTarget } from '../../../shared/model/routes/route-options.ts';
import type { EdgeAccess } from '../../../shared/wire/gen/edge.ts';
import type { ExchangeContext } from '../exchange.ts';

const TIMEOUT_MS = 15_000;
/** A refusal may be a sign-in page. */
const BODY_BYTES = 128 << 10;
/** What a request in progress counts before its response has a body. */
const REQUEST_BYTES = 16 << 10;
const AGENT = { keepAlive: true, maxFreeSockets: 16, timeout: 4000 };

type Call = { readonly signal: AbortSignal; readonly onData: (chunk: Buffer) => void };
type Failed = { readonly failure: Failure; readonly reason: string };

function attempt(backend: Backend, request: TaskRequest, { signal, onData }: Call) {
  const { promise, resolve, reject } = Promise.withResolvers<HttpResponse | Failed>();
  const chunks: Buffer[] = [];
  let head: { status: number; headers: IncomingHttpHeaders } = { status: 502, headers: {} };
  const sent = backend.send(request, {
    sendBody: (to) => void to.end(),
    onHints: () => undefined,
    onHead: (status, headers) => void (head = { status, headers }),
    onData: (chunk) => (onData(chunk), chunks.push(Buffer.from(chunk)) > 0),
    onEnd: () => resolve({ ...head, body: Buffer.concat(chunks) }),
    onUpgrade: (_, task) => (task.destroy(), reject(new Error('it has switched protocols'))),
    onFailure: (failure, reason) => resolve({ failure, reason }),
  });
  const abort = (): void => (sent.abort(), reject(signal.reason));
  signal.addEventListener('abort', abort);
  return promise.finally(() => signal.removeEventListener('abort', abort));
}

/** The caller has more than its share of requests in progress. */
export class TooManyError extends Error {
  override readonly name = 'TooManyError';
}

export class AuthClient {
  readonly #context: ExchangeContext;
  readonly #agents = { plain: new http.Agent(AGENT), tls: new https.Agent(AGENT) };
  readonly #budget = new Budget(budgetBytes('proxy') / 8, () => undefined);

  constructor(context: ExchangeContext) {
    this.#context = context;
  }

  /** @param headers names and values in turn, without `host` */
  async get(access: EdgeAccess, headers: readonly string[], caller: string): Promise<HttpResponse> {
    const url = new URL(access.forwardUrl);
    const all = ['host', url.host, ...headers];
    const stop = new AbortController();
    const fail = (reason: string): void => stop.abort(new Error(reason));
    const timer = setTimeout(fail, TIMEOUT_MS, `no response within ${TIMEOUT_MS / 1000} s`);
    const claim = this.#budget.claim(
      { caller, shed: () => stop.abort(new TooManyError()) },
      REQUEST_BYTES,
    );
    const onData = ({ length }: Buffer): void => {
      claim.resize(claim.amount + length);
      if (claim.amount > REQUEST_BYTES + BODY_BYTES)
        fail(`the response exceeds ${BODY_BYTES} bytes`);
    };
    const call = { signal: stop.signal, onData };
    try {
      if (access.forwardServiceId === '') return await this.#askServer(url, all, call);
      const request = {
        serviceId: access.forwardServiceId,
        port: authTarget(url.href).port,
        isH2c: false,
        timeoutMs: TIMEOUT_MS,
        method: 'GET',
        path: url.pathname + url.search,
        headers: all,
        hasBody: false,
      };
      return await this.#askService(request, call);
    } catch (error) {
      throw stop.signal.aborted ? stop.signal.reason : error;
    } finally {
      clearTimeout(timer);
      claim.release();
    }
  }

  close(): void {
    for (const agent of Object.values(this.#agents)) agent.destroy();
  }

  /** Like any GET request, it goes to the next task after a failure, and waits if there is none (EDG8). */
  async #askService(request: TaskRequest, call: Call): Promise<HttpResponse> {
    const { destinations, limits } = this.#context;
    const { serviceId } = request;
    const untilMs = performance.now() + limits.holdMs;
    const tried = new Set<string>();
    let reason = 'no healthy task';
    for (let losses = 0; losses < limits.sends;) {
      call.signal.throwIfAborted();
      const backend = destinations.next(request, tried);
      if (backend === undefined) {
        if (!(await destinations.wait(serviceId, untilMs, limits.held))) break;
        tried.clear();
        continue;
      }
      const result = await attempt(backend, request, call);
      if ('status' in result) return (destinations.succeeded(backend, serviceId), result);
      if (result.failure === 'unsent') destinations.failed(backend);
      else losses += 1;
      tried.add(backend.key);
      reason = result.reason;
    }
    throw new Error(reason);
  }

  #askServer(url: URL, headers: readonly string[], call: Call): Promise<HttpResponse> {
    const { promise, resolve, reject } = Promise.withResolvers<HttpResponse>();
    const { plain, tls } = this.#agents;
    const [client, agent] = url.protocol === 'https:' ? [https, tls] : [http, plain];
    const options = {
      agent,
      headers,
      signal: call.signal,
      maxHeaderSize: this.#context.limits.headerBytes,
    };
    let hasResponse = false;
    const request = client.get(url, options, (response) => {
      hasResponse = true;
      resolve(readResponse(response, BODY_BYTES));
      response.on('data', call.onData);
    });
    request.on('error', (error) => {
      // The server may have closed the idle connection just then.
      const isStale = request.reusedSocket && !hasResponse && !call.signal.aborted;
      if (isStale) resolve(this.#askServer(url, headers, call));
      else reject(error);
    });
    request.on('close', () => reject(new Error('the connection was closed')));
    return promise;
  }
}
