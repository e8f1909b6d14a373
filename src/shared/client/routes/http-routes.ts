/** The cluster's HTTP routes, and their weights. */
import { labelledRoutes, routeName, routesOf, withRoutes } from '../../model/routes/http-routes.ts';
import { type Route, ROUTE_LIMITS } from '../../model/routes/route-syntax.ts';
import type { EdgeListener } from '../../wire/gen/edge.ts';
import type { Service } from '../../wire/gen/objects.ts';
import type { Cluster } from '../cluster.ts';
import { ClientError } from '../errors.ts';
import { findService } from '../lookup.ts';
import { retryingConflicts } from '../../rpc/errors.ts';
import { unchecked } from '../service-writes.ts';

export type ServiceRoute = {
  readonly service: Service;
  readonly route: Route;
  /** The service's part of the route's requests, from 0 to 1. */
  readonly share: number;
};

/** Ordered by host, path and service. */
export function routesAmong(services: readonly Service[]): ServiceRoute[] {
  const all = services.flatMap((service) =>
    routesOf(service.spec.annotations.labels).map((route) => ({ service, route })),
  );
  const order = ({ service, route }: ServiceRoute): string =>
    `${route.host} ${route.path} ${service.spec.annotations.name}`;
  return [...Map.groupBy(all, ({ route }) => routeName(route)).values()]
    .flatMap((group) => {
      const total = group.reduce((sum, { route }) => sum + (route.weight ?? 1), 0);
      return group.map((each) => ({
        ...each,
        share: total === 0 ? 1 / group.length : (each.route.weight ?? 1) / total,
      }));
    })
    .toSorted((a, b) => (order(a) < order(b) ? -1 : 1));
}

const USUAL_PORTS = { http: 80, https: 443 };

export const schemeOf = ({ tls }: Route): keyof typeof USUAL_PORTS =>
  tls === 'off' ? 'http' : 'https';

/** It has a port if no node listens on the usual one. */
export function urlOf(route: Route, listeners: readonly EdgeListener[]): string {
  const scheme = schemeOf(route);
  const ports = listeners
    .filter((each) => each.scheme === scheme && each.error === '')
    .map(({ port }) => port);
  const port =
    ports.length === 0 || ports.includes(USUAL_PORTS[scheme]) ? '' : `:${Math.min(...ports)}`;
  return `${scheme}://${routeName({ host: route.host + port, path: route.path })}`;
}

export async function listRoutes({ control }: Cluster): Promise<ServiceRoute[]> {
  return routesAmong((await control.ListServices({})).services);
}

async function setWeight(
  { control }: Cluster,
  serviceId: string,
  name: string,
  weight: number,
): Promise<void> {
  await retryingConflicts(async () => {
    const service = await findService(control, serviceId);
    const stored = service.spec;
    const routes = labelledRoutes(stored.annotations.labels);
    if (routes.some((route) => routeName(route) === name && route.weight === weight)) return;
    const spec = withRoutes(
      stored,
      routes.map((route) => (routeName(route) === name ? { ...route, weight } : route)),
    );
    await unchecked.update({ control }, service, { spec });
  });
}

/**
 * Changes only labels of the services, so no task restarts.
 *
 * @param name `HOST[/PATH]`
 * @param weights by the name or ID of a service; the route's other services keep theirs
 * @returns the route's services with their new shares
 */
export async function setRouteWeights(
  cluster: Cluster,
  name: string,
  weights: ReadonlyMap<string, number>,
): Promise<ServiceRoute[]> {
  const own = async (): Promise<ServiceRoute[]> =>
    (await listRoutes(cluster)).filter(({ route }) => routeName(route) === name);
  const current = await own();
  if (current.length === 0) {
    throw new ClientError(
      'not-found',
      `route ${name} not found; list routes with "skein route ls"`,
    );
  }
  const refusal = (cause: string) =>
    new ClientError('refused', `cannot set the weights of route ${name}: ${cause}`);
  const wanted = new Map<string, number>();
  for (const [reference, weight] of weights) {
    const { id, spec } = await findService(cluster.control, reference);
    if (!current.some(({ service }) => service.id === id)) {
      throw refusal(
        `service ${spec.annotations.name} does not have it; add it with "skein service update --route-add"`,
      );
    }
    if (!Number.isInteger(weight) || weight < 0 || weight > ROUTE_LIMITS.weight) {
      throw refusal(`a weight is a number from 0 to ${ROUTE_LIMITS.weight}`);
    }
    wanted.set(id, weight);
  }
  if (current.every(({ service, route }) => (wanted.get(service.id) ?? route.weight) === 0)) {
    throw refusal('at least one service needs a weight above 0');
  }
  // The highest first, so that the weights are never all 0 in between.
  for (const [id, weight] of [...wanted].toSorted(([, a], [, b]) => b - a)) {
    await setWeight(cluster, id, name, weight);
  }
  return own();
}
