/** Routes that move from one service to another in a deploy. */
import { isProxyPort } from '../../../model/checks/route-checks.ts';
import {
  coversHost,
  labelledRoutes,
  routeName,
  withRoutes,
} from '../../../model/routes/http-routes.ts';
import { isProtected } from '../../../model/routes/route-options.ts';
import type { Route } from '../../../model/routes/route-syntax.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Draft } from '../draft.ts';
import type { Transition } from '../order.ts';
import { admitsMore, match, routesIn } from '../../../model/routes/route-matching.ts';

/** The current spec without the routes and proxy ports that the final one gives up, and with its weights. */
export function releasingRoutes(current: ServiceSpec, final: ServiceSpec): ServiceSpec {
  const kept = new Map(
    labelledRoutes(final.annotations.labels).map((route) => [routeName(route), route]),
  );
  const routes = labelledRoutes(current.annotations.labels).flatMap((route) => {
    const later = kept.get(routeName(route));
    if (later === undefined) return [];
    return [later.weight === undefined ? route : later];
  });
  const keepsPorts = final.endpoint?.ports.some(isProxyPort) === true;
  const endpoint = current.endpoint && {
    ...current.endpoint,
    ports: current.endpoint.ports.filter((port) => keepsPorts || !isProxyPort(port)),
  };
  return withRoutes({ ...current, endpoint }, routes);
}

const namesOf = (routes: readonly Route[]): Set<string> => new Set(routes.map(routeName));

/**
 * No service has a route while it moves to another one, or after that one is rolled back. Its requests would then go
 * to the route above it (OPT16).
 */
export function checkMovedRoutes(draft: Draft, transitions: readonly Transition[]): void {
  const held = transitions.map(({ before, after, role }) => ({
    name: after.spec.annotations.name,
    old: routesIn(before === undefined ? [] : [before.spec]),
    next: routesIn(role === 'removed' ? [] : [after.spec]),
  }));
  const [before, after] = [held.flatMap(({ old }) => old), held.flatMap(({ next }) => next)];
  const staying = held.flatMap(({ old, next }) =>
    Array.from(namesOf(old).intersection(namesOf(next))),
  );
  const moved = namesOf(before.filter(isProtected)).difference(new Set(staying));
  const layouts = [before, after].map((all) => ({
    all,
    rest: all.filter((route) => !moved.has(routeName(route))),
  }));
  const opens = (place: Route): boolean =>
    layouts.some(({ all, rest }) => {
      const above = match(rest, place);
      return above?.redirect === '' && admitsMore(above, match(all, place) ?? place);
    });
  for (const { name, next } of held) {
    for (const route of next.filter((each) => isProtected(each) && moved.has(routeName(each)))) {
      if (!opens(route) || draft.current.maintenance?.some((host) => coversHost(host, route.host)))
        continue;
      draft.refuseThat(
        'conflict',
        { kind: 'service', name },
        `takes over route ${routeName(route)}, whose auth and allow would not apply during the move; ` +
          `run "skein route maintenance ${route.host} on" first, and turn it off when the deploy has succeeded`,
      );
    }
  }
}
