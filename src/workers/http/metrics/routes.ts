/** The paths for Prometheus. Their code is loaded at the first request. */
import type { ConsoleRoute } from '../api/handler.ts';

const series = (path: string, of: string): ConsoleRoute => ({
  method: 'GET',
  path,
  handle: async (request) => (await import('./series.ts')).serveSeries(request, of),
});

export const METRICS_ROUTES: readonly ConsoleRoute[] = [
  series('/metrics', ''),
  series('/cluster/metrics', 'cluster'),
  series('/managers/{id}/metrics', 'manager'),
  series('/nodes/{id}/metrics', 'node'),
  {
    method: 'GET',
    path: '/tasks/{id}/metrics',
    handle: async (request) => (await import('./task-response.ts')).serveTask(request),
  },
  {
    method: 'GET',
    path: '/sd',
    handle: async (request) => (await import('./discovery.ts')).serveTargets(request),
  },
];
