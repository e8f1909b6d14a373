/** Which route gets a request, and whom it admits. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { coversHost, labelledRoutes } from './http-routes.ts';
import type { Route } from './route-syntax.ts';

export const routesIn = (specs: readonly ServiceSpec[]): Route[] =>
  specs.flatMap(({ annotations }) => labelledRoutes(annotations.labels));

/** The route that gets the requests for this host and path (EDG1). */
export const match = (routes: readonly Route[], { host, path }: Route): Route | undefined =>
  routes
    .filter((each) => coversHost(each.host, host))
    .filter((each) => each.path === '/' || `${path}/`.startsWith(`${each.path}/`))
    .toSorted(
      (a, b) => Number(b.host === host) - Number(a.host === host) || b.path.length - a.path.length,
    )[0];

/** Whether the old route may admit a request that the new one refuses. */
export const admitsMore = (old: Route, { authBasic, authForward, allow }: Route): boolean =>
  (authBasic !== undefined && authBasic !== old.authBasic) ||
  (authForward !== undefined && authForward !== old.authForward) ||
  (allow !== undefined && old.allow?.every((subnet) => allow.includes(subnet)) !== true);

/** A route that is added or removed also moves requests from or to the route above it. */
export const restrictedRoutes = (before: readonly Route[], after: readonly Route[]): Route[] =>
  [...before, ...after].flatMap((place) => {
    const [old, route] = [match(before, place), match(after, place)];
    return old?.redirect === '' && route !== undefined && admitsMore(old, route) ? route : [];
  });
