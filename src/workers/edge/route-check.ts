/**
 * Requests a route from its service's tasks after a deploy (EDG61). It skips what comes before them in the proxy, so a
 * password, an address list, maintenance or another service's weight cannot hide a broken release.
 */
import type { Backend, Failure, TaskRequest } from '../../shared/host/peers/http/attempt.ts';
import { routeName } from '../../shared/model/routes/http-routes.ts';
import type { EdgeRoute, RouteCheck } from '../../shared/wire/gen/edge.ts';
import { checkedHost, firstUrl, isRedirect, nextHop } from './core/check-redirects.ts';
import { ANSWERS, type ExchangeContext } from './exchange.ts';

const RESPONSE_MS = 10_000;
/** With the wait for a task and the first response, this stays below the leader's timeout. */
const OTHERS_MS = 4000;
const TASKS_CHECKED_MAX = 32;
const REDIRECTS_MAX = 5;
const SHOWN_PATH_MAX = 200;

type Failed = { readonly failure: Failure; readonly reason: string };
type Head = { readonly status: number; readonly location: string | undefined };
type Result = (Head | Failed) & Pick<RouteCheck, 'redirectedTo'>;
/** Requests the route from a backend. The timeout is for all redirects together. */
type Visit = (backend: Backend, timeoutMs: number) => Promise<Result>;

function requestFor(route: EdgeRoute): TaskRequest {
  const host = checkedHost(route);
  const headers = {
    host,
    'user-agent': 'skein-deploy-check',
    'x-forwarded-host': host,
    'x-forwarded-proto': route.plainHttp ? 'http' : 'https',
  };
  return {
    serviceId: route.serviceId,
    port: route.port,
    isH2c: route.h2c,
    timeoutMs: RESPONSE_MS,
    method: 'GET',
    path: route.stripPath ? '/' : route.path,
    headers: Object.entries(headers).flat(),
    hasBody: false,
  };
}

/** The response's body is not waited for. */
async function headFrom(backend: Backend, request: TaskRequest): Promise<Head | Failed> {
  const { promise, resolve } = Promise.withResolvers<Head | Failed>();
  const attempt = backend.send(request, {
    sendBody: (to) => void to.end(),
    onHead: (status, { location }) => resolve({ status, location }),
    onData: () => true,
    onEnd: () => undefined,
    onUpgrade: (_headers, task) => {
      task.destroy();
      resolve({ failure: 'lost', reason: 'the task has switched protocols unasked' });
    },
    onFailure: (failure, reason) => resolve({ failure, reason }),
  });
  return promise.finally(() => attempt.abort());
}

/** A redirect changes only the path of the request, and never where it is sent (EDG67). */
function visitOf(route: EdgeRoute, routes: readonly EdgeRoute[], request: TaskRequest): Visit {
  return async (backend, timeoutMs) => {
    const untilMs = performance.now() + timeoutMs;
    const requested = new Set([request.path]);
    let from = firstUrl(route);
    let result: Result = {
      ...(await headFrom(backend, { ...request, timeoutMs })),
      redirectedTo: '',
    };
    while ('status' in result && isRedirect(result.status) && requested.size <= REDIRECTS_MAX) {
      const hop = nextHop(route, routes, from, result.location ?? from);
      if (hop === undefined || requested.has(hop.target)) break;
      requested.add(hop.target);
      from = hop.url.href;
      const leftMs = Math.max(1, Math.ceil(untilMs - performance.now()));
      const head = await headFrom(backend, { ...request, path: hop.target, timeoutMs: leftMs });
      result = { ...head, redirectedTo: hop.url.pathname.slice(0, SHOWN_PATH_MAX) };
    }
    return result;
  };
}

/** Whether a task responds to one request for a route to this port. */
export async function responds(
  { destinations }: ExchangeContext,
  routes: readonly EdgeRoute[],
  { serviceId, port }: Pick<EdgeRoute, 'serviceId' | 'port'>,
): Promise<boolean> {
  const route = routes.find(
    (each) => each.serviceId === serviceId && each.port === port && each.redirect === '',
  );
  if (route === undefined) return false;
  const request = requestFor(route);
  const backend = destinations.next(request);
  return backend !== undefined && 'status' in (await headFrom(backend, request));
}

/** A 5xx status of any task other than the one that has answered. One that does not answer may just be stopping. */
async function errorOfOthers(
  { destinations }: ExchangeContext,
  request: TaskRequest,
  visit: Visit,
  answered: Backend,
): Promise<(Head & Result) | undefined> {
  const all = destinations.all(request);
  // A node spreads requests over its tasks only if they arrive together.
  const isShared = all.indexOf(answered) !== all.lastIndexOf(answered);
  const others = all.filter((backend) => isShared || backend !== answered);
  const from = Math.floor(Math.random() * others.length);
  const chosen = [...others.slice(from), ...others.slice(0, from)].slice(0, TASKS_CHECKED_MAX);
  const results = await Promise.all(chosen.map((backend) => visit(backend, OTHERS_MS)));
  return results.filter((result) => 'status' in result).find(({ status }) => status >= 500);
}

/** Waits and tries again as a client's request would. */
export async function checkRoute(
  context: ExchangeContext,
  routes: readonly EdgeRoute[],
  route: EdgeRoute,
): Promise<RouteCheck> {
  const { destinations, limits, outages } = context;
  const request = requestFor(route);
  const untilMs = performance.now() + limits.holdMs;
  const visit = visitOf(route, routes, request);
  let last: Failed & Result = {
    failure: 'unsent',
    reason: 'no healthy task that this node can reach',
    redirectedTo: '',
  };
  let losses = 0;
  do {
    const backend = destinations.next(request);
    if (backend === undefined) continue;
    const result = await visit(backend, RESPONSE_MS);
    if ('status' in result) {
      outages.end(request);
      const other =
        result.status < 500 ? await errorOfOthers(context, request, visit, backend) : undefined;
      const { status, redirectedTo } = other ?? result;
      return { route: routeName(route), status, error: '', redirectedTo };
    }
    last = result;
    if (last.failure === 'unsent') destinations.failed(backend);
    else if (last.failure !== 'lost' || (losses += 1) >= limits.sends) break;
  } while (await destinations.wait(route.serviceId, untilMs, Infinity));
  if (last.failure === 'unsent') outages.begin(request, last.reason);
  return {
    route: routeName(route),
    status: ANSWERS[last.failure].status,
    error: last.reason || last.failure,
    redirectedTo: last.redirectedTo,
  };
}
