/** Decides who answers a request, a route or the engine, and whether this socket and this node allow it. */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { FORWARDED_HEADER, LOOP_STATUS } from '../../../shared/kit/engine-loop.ts';
import { isEnginePath, isReadable } from './engine/engine-paths.ts';
import { ApiError, pageNotFound, requireManager } from './errors.ts';
import { forward, type Forwarded, forwardUpgrade } from './engine/forward.ts';
import { type Context, type Request, type Route, TO_ENGINE } from './handler.ts';
import { LIMITS } from './limits.ts';
import type { LocalEngine } from './engine/local-engine.ts';
import { parseJson } from './parse-json.ts';
import type { Polls } from './polls.ts';
import { Query } from './query.ts';
import { hasBody, NO_BODY, readBody } from './read-body.ts';
import type { ResponseCache } from './response-cache.ts';
import type { Response } from './responses.ts';
import { type Match, router } from './router.ts';
import { Slots } from './slots.ts';
import { UnreadResponses } from './unread-responses.ts';
import { NEWEST_VERSION, parseTarget, type Target } from './versions.ts';

export type DispatcherOptions = {
  readonly routes: readonly Route[];
  readonly context: Context & { readonly engine: LocalEngine };
  readonly readOnly: boolean;
  readonly cache?: ResponseCache;
  readonly polls: Polls;
};

/** Without a match, the request is for the engine. */
type Admitted = { readonly target: Target; readonly match: Match | undefined };

const isSafe = (method: string): boolean => method === 'GET' || method === 'HEAD';

export class Dispatcher {
  readonly #options: DispatcherOptions;
  readonly #find: ReturnType<typeof router>;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #reads = new Slots(LIMITS.readOnlyReads);
  readonly #unread = new UnreadResponses();

  constructor(options: DispatcherOptions) {
    this.#options = options;
    this.#find = router(options.routes);
    this.#headers = {
      'Api-Version': `1.${NEWEST_VERSION}`,
      'Docker-Experimental': 'false',
      Ostype: 'linux',
      Server: `Skein/${options.context.skeinVersion} (linux)`,
    };
  }

  async serve(
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    signal: AbortSignal,
  ): Promise<void> {
    const { engine } = this.#options.context;
    const { target, match } = this.#admit(incoming);
    if (match === undefined) return forward(engine, { incoming, target, signal }, outgoing);
    if (match.route.anyNode !== true) requireManager(this.#options.context.node());
    const body = hasBody(incoming) ? await readBody(incoming) : NO_BODY;
    const read = { incoming, target, signal, body };
    const result = await this.#options.polls.run(match.route, () => this.#handle(match, read));
    if (result !== TO_ENGINE) return this.send(outgoing, result, signal);
    return forward(engine, read, outgoing);
  }

  /** Only the engine upgrades connections. Any other request is served as if it had not asked. */
  isUpgrade(incoming: IncomingMessage): boolean {
    try {
      return !this.#options.readOnly && this.#admit(incoming).match === undefined;
    } catch (error) {
      if (error instanceof ApiError) return false;
      throw error;
    }
  }

  upgrade(incoming: IncomingMessage, socket: Duplex, signal: AbortSignal): Promise<void> {
    const { target } = this.#admit(incoming);
    return forwardUpgrade(this.#options.context.engine, { incoming, target, signal }, socket);
  }

  async send(outgoing: ServerResponse, response: Response, signal: AbortSignal): Promise<void> {
    const { status, body } = response;
    const headers = { ...this.#headers, ...response.headers };
    if (body instanceof Uint8Array) {
      // The response to a change is never refused, because the change has been made.
      if (status === 200 && outgoing.req.method === 'GET') this.#unread.add(body, outgoing);
      if (status !== 204) headers['Content-Length'] = String(body.length);
      outgoing.writeHead(status, headers).end(body);
      return;
    }
    outgoing.writeHead(status, headers).flushHeaders();
    for await (const chunk of body) {
      if (!outgoing.write(chunk)) await once(outgoing, 'drain', { signal });
    }
    outgoing.end();
  }

  #admit(incoming: IncomingMessage): Admitted {
    const { method = '', url = '', headers } = incoming;
    if (headers[FORWARDED_HEADER] !== undefined) {
      throw new ApiError(LOOP_STATUS, 'this socket belongs to Skein, not to a Docker Engine');
    }
    const target = parseTarget(url);
    const { path } = target;
    const match = this.#find(method, path);
    if (!this.#options.readOnly) {
      if (match === undefined && !isEnginePath(path)) throw pageNotFound();
      return { target, match };
    }
    if (isSafe(method) && match === undefined && !isEnginePath(path)) throw pageNotFound();
    const isListed = match === undefined ? isReadable(method, path) : match.route.readOnly === true;
    if (isListed && isSafe(method) && !hasBody(incoming)) return { target, match };
    throw new ApiError(403, `cannot serve ${method} ${path}: this socket is read-only`);
  }

  #handle(
    { route, params }: Match,
    { incoming, target, signal, body = NO_BODY }: Forwarded,
  ): ReturnType<Route['handle']> {
    const { context, readOnly, cache } = this.#options;
    const { version, rawPath, rawQuery } = target;
    const request: Request = {
      version,
      param: (name) => params[name] ?? '',
      query: new Query(rawQuery),
      headers: incoming.headers,
      json: () => parseJson(body.toString()),
      signal,
      readOnly,
    };
    const { cached = false, handle } = route;
    if (cache === undefined || context.node().role !== 'manager') return handle(request, context);
    if (!(typeof cached === 'function' ? cached(request) : cached)) return handle(request, context);
    const key = `${readOnly} ${version} ${rawPath}?${rawQuery}`;
    const needsSoleManager = cached === 'on-sole-manager';
    const compute = (): ReturnType<Route['handle']> => handle(request, context);
    const lookup = { key, request, needsSoleManager };
    return cache.get(lookup, readOnly ? () => this.#reads.run(compute, signal) : compute);
  }
}
