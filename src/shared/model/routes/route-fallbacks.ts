/**
 * Labels for older versions (OPT9). They skip a route with an option that they do not know, and its requests would go
 * to a wider route. So each such route is stored again, in their syntax:
 *
 *     com.skein.route.0:   "a.test/admin:3000,allow=10.0.0.0/8"
 *     com.skein.route.0.a: "a.test/admin:3000,weight=0"
 *     com.skein.route.0.b: "a.test/admin:1,timeout=1ms,weight=1"
 *
 * `.a` tells an older worker the port. `.b` exists for a protected route, and sends all requests to an unused port.
 * It comes last, because an older CLI keeps the last of two routes with the same name. A route that could lead
 * around a protected one is stored in the same way.
 */
import { deepEqual } from '../../kit/deep-equal.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import {
  coversHost,
  DEFAULT_PORT,
  isFallbackLabel,
  routeLabels,
  ROUTES_PER_SERVICE_MAX,
  routesOf,
} from './http-routes.ts';
import { isProtected, optionTexts } from './route-options.ts';
import { basicRouteText, GUARDED_MARK, parseRoute, type Route, unmarked } from './route-syntax.ts';

const DEAD_END = { port: 1, timeoutMs: 1, weight: 1 } as const;

export const isDeadEnd = ({ port, timeoutMs }: Pick<Route, 'port' | 'timeoutMs'>): boolean =>
  port === DEAD_END.port && timeoutMs === DEAD_END.timeoutMs;

type Label = readonly [key: string, text: string];

/** Older versions check neither the spelling of paths nor identity headers, so this route would lead around the other. */
const leadsAround = (route: Route, other: Route): boolean =>
  isProtected(other) &&
  route.redirect === '' &&
  (route.port || DEFAULT_PORT) === other.port &&
  (other.authForward !== undefined ||
    coversHost(route.host, other.host) ||
    coversHost(other.host, route.host));

function storedAs([key, written]: Label, all: readonly Route[]): Label[] {
  const [text, route] = [unmarked(written), parseRoute(written)];
  if (typeof route === 'string') return [];
  const hasOptions = optionTexts(route).length > 0;
  if (all.some((other) => leadsAround(route, other))) {
    return [
      [key, hasOptions ? text : text + GUARDED_MARK],
      [`${key}.a`, basicRouteText({ ...route, weight: 0 })],
      [`${key}.b`, basicRouteText({ ...route, ...DEAD_END })],
    ];
  }
  return [[key, text], ...(hasOptions ? [[`${key}.a`, basicRouteText(route)] as const] : [])];
}

/** The spec as it is stored. Any such labels that it had are replaced. */
export function withRouteFallbacks(spec: ServiceSpec): ServiceSpec {
  const { labels: given } = spec.annotations;
  const routes = routesOf(given).slice(0, ROUTES_PER_SERVICE_MAX);
  const labels = Object.fromEntries([
    ...Object.entries(given).filter(([key]) => !isFallbackLabel(key)),
    ...routeLabels(given).flatMap((label) => storedAs(label, routes)),
  ]);
  return deepEqual(labels, given)
    ? spec
    : { ...spec, annotations: { ...spec.annotations, labels } };
}

/** A dead end for each malformed label that asks for protection. Another kind of leader may have stored it. */
export const unreadableRoutes = ({ annotations }: ServiceSpec): Route[] =>
  routeLabels(annotations.labels).flatMap(([, text]) => {
    if (!/,[\s"]*(?:auth|allow)/.test(text) || typeof parseRoute(text) !== 'string') return [];
    const route = parseRoute(text.slice(0, text.indexOf(',')));
    return typeof route === 'string' ? [] : { ...route, ...DEAD_END };
  });
