/**
 * HTTP routes: the host names and paths under which the built-in proxy serves a service. Each route is a
 * service label, in the syntax of `--route`:
 *
 *     com.skein.route.0: "shop.example.com/api:9000,strip-path,max-body=50m"
 */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { parseRoute, type Route, routeText } from './route-syntax.ts';
import { LABELS } from '../labels/table.ts';

type Labels = Readonly<Record<string, string>>;

export const ROUTE_LABEL_PREFIX = LABELS.route.key;
export const ROUTES_PER_SERVICE_MAX = 100;
export const ROUTE_HOSTS_MAX = 500;

export const DEFAULT_PORT = 80;

/** The reason that an entry node reports for a port whose tasks accept requests, and never respond. */
export const TIMEOUTS_REASON = 'the tasks do not respond in time';
export const TIMEOUT_ADVICE = `if the requests need longer, raise the route's "timeout"`;
/** The same for tasks that close the connection, or do not speak HTTP. */
export const LOSSES_REASON = 'the tasks send no valid response';

/** Up to version 0.7, a route with options was stored again in two more labels. */
const isFallbackLabel = (key: string): boolean =>
  key.startsWith(ROUTE_LABEL_PREFIX) && /^\d+\.[ab]$/.test(key.slice(ROUTE_LABEL_PREFIX.length));

/** The route labels, in the order of their numbers. */
export const routeLabels = (labels: Labels): (readonly [key: string, text: string])[] =>
  Object.entries(labels)
    .filter(([key]) => key.startsWith(ROUTE_LABEL_PREFIX) && !isFallbackLabel(key))
    .toSorted(([a], [b]) => a.length - b.length || (a < b ? -1 : 1));

const parsed = new WeakMap<Labels, readonly Route[]>();

/** The routes as written. A malformed label, which a Docker Engine as leader would store, is ignored. */
export function labelledRoutes(labels: Labels): readonly Route[] {
  const known = parsed.get(labels);
  if (known !== undefined) return known;
  const routes = routeLabels(labels)
    .map(([, text]) => parseRoute(text))
    .filter((route) => typeof route !== 'string');
  if (routes.length > 0) parsed.set(labels, routes);
  return routes;
}

/** Follows any advice to add a replica. Empty unless a route would then spread one client's requests over the tasks. */
export const stickyAdvice = ({ annotations }: ServiceSpec): string =>
  labelledRoutes(annotations.labels).some(({ redirect, sticky }) => redirect === '' && !sticky)
    ? '; sessions in memory, as with Socket.IO, then need "sticky: true" on the route'
    : '';

export function withRoutes(spec: ServiceSpec, routes: readonly Route[]): ServiceSpec {
  const labels = Object.fromEntries([
    ...Object.entries(spec.annotations.labels).filter(
      ([key]) => !key.startsWith(ROUTE_LABEL_PREFIX),
    ),
    ...routes.map((route, index) => [`${ROUTE_LABEL_PREFIX}${index}`, routeText(route)] as const),
  ]);
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

/** The routes of a service as they are served: each has a port, except for redirects. */
export const routesOf = (labels: Labels): Route[] =>
  labelledRoutes(labels).map((route) =>
    route.port !== 0 || route.redirect !== '' ? route : { ...route, port: DEFAULT_PORT },
  );

/** The key of the store's `route` index that finds every service with a route. The other keys are hosts. */
export const ANY_ROUTE = '*';

export function routeIndexKeys(routes: readonly Route[]): string[] {
  const hosts = new Set(routes.map(({ host }) => host));
  return hosts.size === 0 ? [] : [ANY_ROUTE, ...hosts];
}

/** `HOST[/PATH]`. Services whose routes have the same name share its requests by weight. */
export const routeName = ({ host, path }: Pick<Route, 'host' | 'path'>): string =>
  path === '/' ? host : `${host}${path}`;

/** Domains that no public authority certifies. The local CA is limited to them. */
export const LOCAL_DOMAINS = ['localhost', 'test', 'internal', 'home.arpa'] as const;

export const isLocalHost = (host: string): boolean =>
  LOCAL_DOMAINS.some((domain) => host === domain || host.endsWith(`.${domain}`));

/** Whether a name in a certificate or a route matches the host. A wildcard matches exactly one label. */
export const coversHost = (name: string, host: string): boolean =>
  name === host || (name.startsWith('*.') && name.slice(1) === host.replace(/^[^.]+/, ''));
