/** An automatic rollback restores the earlier code, but admits no client that the failed version keeps out (RLS150). */
import { deepEqual } from '../../kit/deep-equal.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type PortConfig, PortConfigPublishMode } from '../../wire/gen/types.ts';
import { withKeysWithheld } from '../data/sent-directories.ts';
import {
  ALL_IPV4,
  portAddresses,
  portLabel,
  portOptionsOf,
  portOptionsText,
  protocolWord,
  withAddresses,
} from '../networks/port-options.ts';
import { isLoopback } from '../nodes/engines.ts';
import { routeName, withRoutes } from '../routes/http-routes.ts';
import { admitsMore, match, routesIn } from '../routes/route-matching.ts';
import { authTarget } from '../routes/route-options.ts';
import type { Route } from '../routes/route-syntax.ts';

type Specs = readonly ServiceSpec[];

const nameOf = ({ annotations }: ServiceSpec): string => annotations.name.toLowerCase();

/** @param removed the services that the rollback removes. A route cannot ask them about a request. */
function protectedLike(old: Route, now: Route, removed: Specs): Route {
  const { authBasic, authForward, authHeaders, allow } = now;
  const limited = allow && admitsMore(old, { ...old, allow }) ? { ...old, allow } : old;
  const { authForward: oldForward, authHeaders: _, ...withoutForward } = limited;
  if (authBasic !== undefined) return { ...withoutForward, authBasic };
  // Another sign-on service is no restriction, and may be what has failed.
  if (authForward === undefined || (old.authBasic ?? oldForward) !== undefined) return limited;
  const isRemoved = removed.some((spec) => nameOf(spec) === authTarget(authForward).service);
  return isRemoved ? limited : { ...limited, authForward, ...(authHeaders && { authHeaders }) };
}

function withProtection(spec: ServiceSpec, current: Specs, removed: Specs): ServiceSpec {
  const old = routesIn([spec]);
  const own = routesIn(current.filter((each) => nameOf(each) === nameOf(spec)));
  // The route may have moved to another service, as in a rename.
  const all = [...own, ...routesIn(current)];
  const kept = old.map((route) => {
    const now = all.find((each) => routeName(each) === routeName(route));
    return now === undefined || route.redirect !== '' ? route : protectedLike(route, now, removed);
  });
  // Without a new protected path, its requests would go to the route above it.
  const paths = own.flatMap((now) => {
    const above = match(kept, now);
    if (above?.redirect !== '' || routeName(above) === routeName(now)) return [];
    const stripPath = above.stripPath && above.path !== '/';
    const path = { ...above, host: now.host, path: now.path, stripPath };
    const route = protectedLike(path, now, removed);
    return admitsMore(path, route) ? route : [];
  });
  const routes = [...kept, ...paths];
  return deepEqual(routes, old) ? spec : withRoutes(spec, routes);
}

const covers = (earlier: string, address: string): boolean =>
  earlier === '' || earlier === address || (earlier === ALL_IPV4 && address.includes('.'));

/** Without a published port, the cluster chooses one, and only the target identifies it. */
export const portName = ({ publishedPort, targetPort, protocol }: PortConfig): string =>
  `${publishedPort === 0 ? 'for ' : ''}${publishedPort || targetPort}/${protocolWord(protocol)}`;

/** The addresses by the port's name. */
export type Published = ReadonlyMap<string, readonly string[]>;

export function publishedBy(specs: Specs): Published {
  const published = new Map<string, string[]>();
  for (const spec of specs) {
    for (const port of spec.endpoint?.ports ?? [])
      published.getOrInsert(portName(port), []).push(...portAddresses({ spec }, port));
  }
  return published;
}

/** Those of the addresses on which other hosts cannot already connect. */
export const openedBy = (addresses: readonly string[], open: readonly string[] = []): string[] =>
  addresses.filter(
    (address) => !isLoopback(address) && !open.some((each) => covers(each, address)),
  );

const opensPort = (specs: Specs, earlier: Specs): boolean => {
  const open = publishedBy(earlier);
  return publishedBy(specs)
    .entries()
    .some(([name, addresses]) => openedBy(addresses, open.get(name)).length > 0);
};

function newRoutes(specs: Specs, earlier: Specs): readonly Route[] {
  const names = new Set(routesIn(earlier).map(routeName));
  return routesIn(specs).filter((route) => !names.has(routeName(route)));
}

/** A route without a port may lead to any. */
const leadsTo = (route: Route, { targetPort }: PortConfig): boolean =>
  route.redirect === '' && (route.port === 0 || route.port === targetPort);

/** Only the service's own entrances count. Whether another service is its proxy is unknown, and a wrong guess opens a database. */
function withPortLimits(spec: ServiceSpec, current: Specs): ServiceSpec {
  const published = publishedBy(current);
  const own = current.filter((each) => nameOf(each) === nameOf(spec));
  const lostRoutes = newRoutes(own, [spec]);
  const losesEntrance = lostRoutes.length > 0 || opensPort(own, [spec]);
  const labels = new Map(Object.entries(spec.annotations.labels));
  const old = spec.endpoint?.ports ?? [];
  const ports = old.filter((port) => {
    const now = published.get(portName(port)) ?? [];
    // Clients need the port again if the rollback removes what has replaced it (RLS151).
    if (now.length === 0 ? losesEntrance : lostRoutes.some((route) => leadsTo(route, port)))
      return true;
    if (openedBy(portAddresses({ spec }, port), now).length === 0) return true;
    // A container does not start if its host lacks the address, so that may be what has failed.
    if (port.publishMode === PortConfigPublishMode.HOST && !now.every(isLoopback)) return true;
    const options = withAddresses(portOptionsOf(spec.annotations.labels, port), now);
    if (now.length === 0) labels.delete(portLabel(port));
    else labels.set(portLabel(port), portOptionsText(options));
    return now.length > 0;
  });
  const annotations = { ...spec.annotations, labels: Object.fromEntries(labels) };
  const limited = { ...spec, annotations, endpoint: spec.endpoint && { ...spec.endpoint, ports } };
  return deepEqual(limited, spec) ? spec : limited;
}

/**
 * Gives a restored spec the restrictions of the current ones. A spec that needs none is returned as it is.
 *
 * @param restored all services as they would be after the rollback
 */
export function restrictionsOf(
  current: Specs,
  restored: Specs,
): (spec: ServiceSpec) => ServiceSpec {
  const names = new Set(restored.map(nameOf));
  const removed = current.filter((spec) => !names.has(nameOf(spec)));
  return (spec) =>
    withKeysWithheld(
      withPortLimits(withProtection(spec, current, removed), current),
      current.find((each) => nameOf(each) === nameOf(spec)),
    );
}

export const restrictedText = ({ annotations }: ServiceSpec): string =>
  `${annotations.name} keeps the failed release's limits on its ports, routes and key files`;

/** The spec that a service gets when its own update has failed. */
export const specAfterFailure = (failed: ServiceSpec, previous: ServiceSpec): ServiceSpec =>
  restrictionsOf([failed], [previous])(previous);
