/** Every route of the managers' HTTP listener. */
import { API_ROUTE } from './api/api.ts';
import type { Route } from './api/handler.ts';
import { WEB_ROUTES } from './console/routes.ts';
import { METRICS_ROUTES } from './metrics/routes.ts';

export const LISTENER_ROUTES: readonly Route[] = [API_ROUTE, ...WEB_ROUTES, ...METRICS_ROUTES];
