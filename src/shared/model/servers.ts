/** Which services have clients outside the cluster. */
import type { ServiceSpec } from '../wire/gen/specs.ts';
import { labelledRoutes } from './http-routes.ts';

/** The tasks of a service with a route or a published port are not meant to finish. */
export const isServer = ({ annotations, endpoint }: ServiceSpec): boolean =>
  (endpoint?.ports.length ?? 0) > 0 || labelledRoutes(annotations.labels).length > 0;
