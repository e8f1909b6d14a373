/** Which services have clients outside the cluster. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { labelledRoutes } from '../routes/http-routes.ts';

/** The tasks of a service with a route or a fixed port are not meant to finish. A migration may inherit a random port. */
export const isServer = ({ annotations, endpoint }: ServiceSpec): boolean =>
  endpoint?.ports.some(({ publishedPort }) => publishedPort !== 0) === true ||
  labelledRoutes(annotations.labels).length > 0;
