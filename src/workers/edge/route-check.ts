/**
 * Requests a route from its service's tasks after a deploy (EDG61). It skips what comes before them in the proxy, so a
 * password, an address list, maintenance or another service's weight cannot hide a broken release.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Backend, Failure, TaskRequest } from '../../shared/host/peers/http/attempt.ts';
import { routeName } from '../../shared/model/http-routes.ts';
import type { EdgeRoute, RouteCheck } from '../../shared/wire/gen/edge.ts';
import { ANSWERS, type ExchangeContext } from './exchange.ts';

const RESPONSE_MS = 10_000;
/** With the wait for a task and the first response, this stays below the leader's timeout. */
const OTHERS_MS = 4000;
const TASKS_CHECKED_MAX = 32;

type Failed = { readonly failure: Failure; readonly reason: string };

function requestFor(route: EdgeRoute): TaskRequest {
  const host = route.host.replace('*', 'www');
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

/** The status of the response, whose body is not waited for. */
async function statusFrom(backend: Backend, request: TaskRequest): Promise<number | Failed> {
  const { promise, resolve } = Promise.withResolvers<number | Failed>();
  const attempt = backend.send(request, {
    sendBody: (to) => void to.end(),
    onHead: (status) => resolve(status),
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
  return backend !== undefined && typeof (await statusFrom(backend, request)) === 'number';
}

/** The route may have no visitor yet whose request would end the outage. */
async function watchOutage(
  { destinations, limits, outages }: ExchangeContext,
  request: TaskRequest,
): Promise<void> {
  while (outages.has(request)) {
    await sleep(limits.holdMs, undefined, { ref: false });
    const backend = destinations.next(request);
    if (backend === undefined || !outages.has(request)) continue;
    const result = await statusFrom(backend, request);
    if (typeof result === 'number' || result.failure !== 'unsent') outages.end(request);
  }
}

/** A 5xx status of any task other than the one that has answered. One that does not answer may just be stopping. */
async function errorOfOthers(
  { destinations }: ExchangeContext,
  request: TaskRequest,
  answered: Backend,
): Promise<number | undefined> {
  const all = destinations.all(request);
  // A node spreads requests over its tasks only if they arrive together.
  const isShared = all.indexOf(answered) !== all.lastIndexOf(answered);
  const others = all.filter((backend) => isShared || backend !== answered);
  const from = Math.floor(Math.random() * others.length);
  const chosen = [...others.slice(from), ...others.slice(0, from)].slice(0, TASKS_CHECKED_MAX);
  const quick = { ...request, timeoutMs: OTHERS_MS };
  const results = await Promise.all(chosen.map((backend) => statusFrom(backend, quick)));
  return results.filter((result) => typeof result === 'number').find((status) => status >= 500);
}

/** Waits and tries again as a client's request would. */
export async function checkRoute(context: ExchangeContext, route: EdgeRoute): Promise<RouteCheck> {
  const { destinations, limits, outages } = context;
  const request = requestFor(route);
  const untilMs = performance.now() + limits.holdMs;
  let last: Failed = { failure: 'unsent', reason: 'no healthy task that this node can reach' };
  let losses = 0;
  do {
    const backend = destinations.next(request);
    if (backend === undefined) continue;
    const result = await statusFrom(backend, request);
    if (typeof result === 'number') {
      outages.end(request);
      const other = result < 500 ? await errorOfOthers(context, request, backend) : undefined;
      return { route: routeName(route), status: other ?? result, error: '' };
    }
    last = result;
    if (last.failure === 'unsent') destinations.failed(backend);
    else if (last.failure !== 'lost' || (losses += 1) >= limits.sends) break;
  } while (await destinations.wait(route.serviceId, untilMs, Infinity));
  if (last.failure === 'unsent') {
    const isNew = !outages.has(request);
    outages.begin(request, last.reason);
    if (isNew) void watchOutage(context, request);
  }
  return {
    route: routeName(route),
    status: ANSWERS[last.failure].status,
    error: last.reason || last.failure,
  };
}
