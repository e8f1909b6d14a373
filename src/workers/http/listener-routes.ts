/** Every route of the managers' HTTP listener. */
import { API_ROUTE } from './console/api.ts';
import type { Route } from './console/handler.ts';
import { WEB_ROUTES } from './console/web/routes.ts';
import { METRICS_ROUTES } from './metrics/routes.ts';

export const LISTENER_ROUTES: readonly Route[] = [API_ROUTE, ...WEB_ROUTES, ...METRICS_ROUTES];
