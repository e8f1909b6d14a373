import { routesOf } from './http-routes.ts';

/** The container ports to which the routes in a service's labels send requests. */
export const routedPorts = (labels: Readonly<Record<string, string>>): number[] => [
  ...new Set(routesOf(labels).flatMap(({ port, redirect }) => (redirect === '' ? port : []))),
];
