/** Checks of a service's HTTP routes, by themselves and against the other services. */
import { deepEqual } from '../../kit/deep-equal.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type PortConfig, PortConfigProtocol } from '../../wire/gen/types.ts';
import {
  isLocalHost,
  labelledRoutes,
  LOCAL_DOMAINS,
  ROUTE_HOSTS_MAX,
  ROUTE_LABEL_PREFIX,
  routeLabels,
  routeName,
  ROUTES_PER_SERVICE_MAX,
} from '../routes/http-routes.ts';
import { isAddressHost, parseRoute, type Route } from '../routes/route-syntax.ts';
import { invalid, type Problems } from './problem.ts';
import { isProtected, optionsProblem } from '../routes/route-options.ts';

const PATH = ['annotations', 'labels'];

export const PROXY_PORTS: readonly number[] = [80, 443];

export const isProxyPort = ({ protocol, publishedPort }: PortConfig): boolean =>
  protocol === PortConfigProtocol.TCP && PROXY_PORTS.includes(publishedPort);

const proxyPortOf = ({ endpoint }: ServiceSpec): number | undefined =>
  endpoint?.ports.find(isProxyPort)?.publishedPort;

const routesIn = ({ annotations }: ServiceSpec): readonly Route[] =>
  labelledRoutes(annotations.labels);

/** Options that contradict each other. */
export function routeProblem(route: Route): string | undefined {
  const { host, tls, redirect, weight, port } = route;
  if (isAddressHost(host) && tls !== 'off')
    return 'an IP address gets no certificate; use a host name, or tls=off';
  if (isAddressHost(host) && route.dns !== undefined) return 'an IP address has no DNS records';
  if (tls === 'local' && !isLocalHost(host)) {
    return `the local CA certifies only names that end in ${LOCAL_DOMAINS.map((each) => `.${each}`).join(', ')}`;
  }
  if (redirect === host || redirect === `${tls === 'off' ? 'http' : 'https'}://${host}`)
    return 'it redirects to itself';
  if (redirect !== '' && isProtected(route))
    return 'a redirect cannot have auth or allow; protect the route that it leads to';
  return redirect !== '' && (weight !== undefined || port !== 0)
    ? 'a redirect reaches no task, so it has no port or weight'
    : optionsProblem(route);
}

/** Whether the routes or the ports 80 and 443 differ. A service that keeps them can always be updated. */
export const changesRouting = (spec: ServiceSpec, stored: ServiceSpec | undefined): boolean =>
  proxyPortOf(spec) !== (stored && proxyPortOf(stored)) ||
  !deepEqual(routeLabels(spec.annotations.labels), routeLabels(stored?.annotations.labels ?? {}));

export function* routeProblems(spec: ServiceSpec): Problems {
  const labels = routeLabels(spec.annotations.labels);
  if (labels.length === 0) return;
  if (labels.length > ROUTES_PER_SERVICE_MAX) {
    yield invalid(PATH, `a service can have at most ${ROUTES_PER_SERVICE_MAX} routes`);
    return;
  }
  const names = new Set<string>();
  for (const [key, text] of labels) {
    const isNumbered = /^\d{1,4}$/.test(key.slice(ROUTE_LABEL_PREFIX.length));
    const route = isNumbered ? parseRoute(text) : `use a number after ${ROUTE_LABEL_PREFIX}`;
    if (typeof route === 'string') {
      yield invalid(PATH, `label ${key.slice(0, 80)}: ${route}`);
      continue;
    }
    const name = routeName(route);
    const problem = names.has(name) ? 'it is given twice' : routeProblem(route);
    if (problem !== undefined) yield invalid(PATH, `route ${name}: ${problem}`);
    names.add(name);
  }
  if (spec.mode?.case === 'replicatedJob' || spec.mode?.case === 'globalJob') {
    yield invalid(PATH, 'a job cannot have routes');
  }
  const port = proxyPortOf(spec);
  if (port !== undefined) {
    yield invalid(
      PATH,
      `cannot publish port ${port}: the service's routes need it; stop publishing the port`,
    );
  }
}

/** Why the two services cannot exist together; undefined if they can. */
export function routeConflict(spec: ServiceSpec, other: ServiceSpec): string | undefined {
  const { name } = other.annotations;
  const [own, theirs] = [routesIn(spec), routesIn(other)];
  const [port, theirPort] = [proxyPortOf(spec), proxyPortOf(other)];
  if (port !== undefined && theirs.length > 0) {
    return `cannot publish port ${port}: the routes of service ${name} need it; use a route instead, or another port`;
  }
  for (const route of own) {
    const refusal = `cannot add route ${routeName(route)}`;
    if (theirPort !== undefined) {
      return `${refusal}: service ${name} publishes port ${theirPort}, which routes need; stop publishing it first`;
    }
    const same = theirs.find(({ host, path }) => host === route.host && path === route.path);
    if (same !== undefined && (same.weight === undefined || route.weight === undefined)) {
      return `${refusal}: service ${name} already has it; to split the requests, give the route a weight in both services`;
    }
  }
  return undefined;
}

/** @param others at least every other service that has a route or publishes port 80 or 443 */
export function* routeConflictProblems(
  spec: ServiceSpec,
  others: readonly ServiceSpec[],
): Problems {
  for (const other of others) {
    const conflict = routeConflict(spec, other);
    if (conflict !== undefined) yield invalid(PATH, conflict);
  }
  const hosts = new Set([spec, ...others].flatMap(routesIn).map(({ host }) => host));
  if (hosts.size > ROUTE_HOSTS_MAX && routesIn(spec).length > 0) {
    yield invalid(PATH, `the routes of a cluster can have at most ${ROUTE_HOSTS_MAX} host names`);
  }
}

/** Whether the service can conflict with another one's routes. */
export const usesProxyPorts = (spec: ServiceSpec): boolean =>
  proxyPortOf(spec) !== undefined || routesIn(spec).length > 0;
