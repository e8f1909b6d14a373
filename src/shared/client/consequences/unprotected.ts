/** Routes that admit more clients after a change (CHG7, CHG24). */
import { containsSubnet, parseSubnet } from '../../model/addresses.ts';
import { routeName } from '../../model/routes/http-routes.ts';
import { admitsMore, match, routesIn } from '../../model/routes/route-matching.ts';
import { isProtected } from '../../model/routes/route-options.ts';
import type { Route } from '../../model/routes/route-syntax.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type Finding, warning } from './facts.ts';

/** A service on both sides of a change. A side is undefined if the service does not exist there. */
export type Sides = {
  readonly before: ServiceSpec | undefined;
  readonly after: ServiceSpec | undefined;
  readonly isRollback: boolean;
};

const routesOf = (spec: ServiceSpec | undefined): Route[] => routesIn(spec ? [spec] : []);

const hasAuth = ({ authBasic, authForward }: Route): boolean =>
  (authBasic ?? authForward) !== undefined;

function isWithin(subnet: string, allowed: readonly string[]): boolean {
  const inner = parseSubnet(subnet);
  return allowed.map(parseSubnet).some((outer) => inner && outer && containsSubnet(outer, inner));
}

/** Another password file or sign-on service is no loss: that is how users are changed. */
function lossOf(old: Route, route: Route): string | undefined {
  const { allow } = old;
  const lost = [
    ...(hasAuth(old) && !hasAuth(route) ? ['auth'] : []),
    ...(allow !== undefined && route.allow === undefined ? ['allow'] : []),
  ];
  if (lost.length > 0)
    return `loses its ${lost.join(' and ')}${isProtected(route) ? '' : ', and becomes public'}`;
  const added = allow && route.allow?.filter((subnet) => !isWithin(subnet, allow));
  return added?.length ? `also admits ${added.join(', ')}` : undefined;
}

/** Finds the route for a host and path. One protected route protects all that share its name by weight. */
function routerOf(specs: readonly ServiceSpec[]): (place: Route) => Route | undefined {
  const routes = routesIn(specs).toSorted(
    (a, b) => Number(isProtected(b)) - Number(isProtected(a)),
  );
  const byHost = Map.groupBy(routes, ({ host }) => host);
  return (place) => {
    const hosts = [place.host, place.host.replace(/^[^.]+/, '*')];
    return match(
      hosts.flatMap((host) => byHost.get(host) ?? []),
      place,
    );
  };
}

const serves = (route: Route | undefined): route is Route => route?.redirect === '';

type Router = ReturnType<typeof routerOf>;

/** The protected route above a path that is itself public. */
function bypassedBy(place: Route, routeOf: Router): Route | undefined {
  const own = routeOf(place);
  if (!serves(own) || isProtected(own)) return undefined;
  const segments = place.path.split('/');
  return segments
    .map((_, count) => routeOf({ ...place, path: segments.slice(0, count).join('/') || '/' }))
    .findLast((route) => route !== undefined && isProtected(route));
}

/** Paths that stay public when a route above them gets its protection, whichever service has them. */
function* leftOpen(spec: ServiceSpec, oldRouteOf: Router, newRouteOf: Router): Iterable<Finding> {
  const service = spec.annotations.name;
  for (const place of routesOf(spec).filter(({ path }) => path !== '/')) {
    const [above, old] = [bypassedBy(place, newRouteOf), oldRouteOf(place)];
    if (above === undefined || bypassedBy(place, oldRouteOf) !== undefined) continue;
    // That is reported as the loss of its protection.
    if (old !== undefined && isProtected(old)) continue;
    const [name, key] = [routeName(place), hasAuth(above) ? 'auth' : 'allow'];
    const text = `route ${name} is public, although ${routeName(above)} has ${key}; add ${key} to this route of service ${service} too`;
    yield warning('unprotected', service, name, text);
  }
}

/** @param others the services that the change leaves alone, to which requests may go */
export function* unprotected(
  changed: readonly Sides[],
  others: readonly ServiceSpec[],
): Iterable<Finding> {
  const all = (side: 'before' | 'after'): ServiceSpec[] => [
    ...changed.flatMap((each) => each[side] ?? []),
    ...others,
  ];
  if (changed.every(({ before, after }) => [before, after].flatMap(routesOf).length === 0)) return;
  const [oldRouteOf, newRouteOf] = [routerOf(all('before')), routerOf(all('after'))];
  for (const spec of all('after')) yield* leftOpen(spec, oldRouteOf, newRouteOf);
  for (const { before, after, isRollback } of changed) {
    const own = routesOf(before).filter(serves);
    const wasPrivate = own.length > 0 && own.every(isProtected);
    const effectOn = (place: Route): string | undefined => {
      const [old, route] = [oldRouteOf(place), newRouteOf(place)];
      if (!serves(route)) return undefined;
      if (!serves(old))
        return wasPrivate && !isProtected(route)
          ? 'is public, and all routes of its service had auth or allow'
          : undefined;
      // A rollback restores old passwords along with the code.
      const loss = lossOf(old, route);
      if (isRollback ? !admitsMore(route, old) : loss === undefined) return undefined;
      if (routeName(route) !== routeName(place))
        return 'is removed, and the route that gets its requests may admit more clients';
      return loss ?? 'returns to its earlier auth and allow, which may admit more clients';
    };
    const service = (after ?? before)?.annotations.name ?? '';
    for (const place of [before, after].flatMap(routesOf)) {
      const [name, effect] = [routeName(place), effectOn(place)];
      if (effect !== undefined)
        yield warning('unprotected', service, name, `route ${name} ${effect}`);
    }
  }
}

/** For a rollback that has already happened. */
export function reopenedWarnings(
  current: readonly ServiceSpec[],
  restored: readonly ServiceSpec[],
): string[] {
  const changed = [
    ...current.map((before) => ({ before, after: undefined, isRollback: true })),
    ...restored.map((after) => ({ before: undefined, after, isRollback: true })),
  ];
  return [...new Set(Array.from(unprotected(changed, []), ({ text }) => text))];
}
