/** The HTTP routes of a service as a list, for flags and files. */
import { routeProblem } from '../model/checks/route-checks.ts';
import { labelledRoutes, routeName, withRoutes } from '../model/routes/http-routes.ts';
import { parseRoute, type Route } from '../model/routes/route-syntax.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import { PortConfigProtocol } from '../wire/gen/types.ts';
import type { List } from './lists.ts';
import { SyntaxProblem } from './syntax/problem.ts';

/** @param parsed the result of `parseRoute` or `routeFrom` @throws SyntaxProblem */
export function checkedRoute(parsed: Route | string): Route {
  if (typeof parsed === 'string') throw new SyntaxProblem(parsed);
  const problem = routeProblem(parsed);
  if (problem !== undefined) throw new SyntaxProblem(`route ${routeName(parsed)}: ${problem}`);
  return parsed;
}

/** Gives a route without a port the service's only container port. @throws SyntaxProblem if it has several */
export function withRoutePort(
  route: Route,
  spec: ServiceSpec,
  exposed: readonly number[] = [],
): Route {
  if (route.port !== 0 || route.redirect !== '') return route;
  const published = (spec.endpoint?.ports ?? [])
    .filter(({ protocol }) => protocol === PortConfigProtocol.TCP)
    .map(({ targetPort }) => targetPort);
  const ports = [...new Set([...exposed, ...published])];
  const [port = 0] = ports;
  if (ports.length <= 1) return { ...route, port };
  const name = routeName(route);
  throw new SyntaxProblem(
    `route ${name} needs a port, because the service has several; for example: ${name}:${port}`,
  );
}

export const ROUTES: List<Route> = {
  read: (text) => [checkedRoute(parseRoute(text))],
  get: ({ annotations }) => labelledRoutes(annotations.labels),
  set: withRoutes,
  key: routeName,
  means: (route, text) => {
    const given = parseRoute(text);
    return typeof given !== 'string' && routeName(given) === routeName(route);
  },
  isGivenOnce: true,
};
