/** The secrets and services that a service's routes use for authentication. Routes refer to them by name. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { labelledRoutes, routeLabels } from './http-routes.ts';
import { type AuthTarget, authTarget, isProtected } from './route-options.ts';
import { parseRoute, type Route, routeText } from './route-syntax.ts';

export const routeSecretNames = ({ annotations }: ServiceSpec): string[] => [
  ...new Set(labelledRoutes(annotations.labels).flatMap(({ authBasic }) => authBasic ?? [])),
];

export const routeAuthTargets = ({ annotations }: ServiceSpec): AuthTarget[] =>
  labelledRoutes(annotations.labels)
    .flatMap(({ authForward }) => authForward ?? [])
    .map(authTarget);

/** The spec with these names replaced. A malformed label stays, so that it is still refused. */
export function withRouteNames(
  spec: ServiceSpec,
  secret: (name: string) => string,
  service: (name: string) => string = (name) => name,
): ServiceSpec {
  const renamed = (route: Route): Route => {
    if (route.authBasic !== undefined) return { ...route, authBasic: secret(route.authBasic) };
    const target = route.authForward === undefined ? undefined : authTarget(route.authForward);
    if (target?.service === undefined) return route;
    const url = new URL(target.url);
    url.hostname = service(target.service);
    return { ...route, authForward: url.href };
  };
  const changed = routeLabels(spec.annotations.labels).flatMap(([key, text]) => {
    const route = parseRoute(text);
    return typeof route !== 'string' && isProtected(route)
      ? [[key, routeText(renamed(route))] as const]
      : [];
  });
  if (changed.length === 0) return spec;
  const labels = { ...spec.annotations.labels, ...Object.fromEntries(changed) };
  return { ...spec, annotations: { ...spec.annotations, labels } };
}
