/** Where a service's tasks serve their own metrics, and the limits of a scrape. */
import { LABELS } from '../labels/table.ts';

/** Service labels. A service with a port is a scrape target. */
export const METRICS_PORT_LABEL = LABELS.metricsPort.key;
export const METRICS_PATH_LABEL = LABELS.metricsPath.key;

export const SCRAPE_LIMITS = {
  /** Of a task's whole response. */
  bytes: 16 << 20,
  timeoutMs: 30_000,
  /** On one manager. Scrapes count against a node's streams, and must leave some for exec. */
  perNode: 32,
} as const;

export const METRICS_PORT = {
  pattern: /^(?:[1-9]\d{0,3}|[1-5]\d{4}|6[0-4]\d{3}|65[0-4]\d\d|655[0-2]\d|6553[0-5])$/,
  expected: 'a port from 1 to 65535',
} as const;

/** The path becomes part of a request line, so it has only the characters of a URL's path and query. */
export const METRICS_PATH = {
  pattern: /^\/[\w\-.~!$&'()*+,;=:@%/?[\]]{0,1023}$/,
  expected: 'a URL path of at most 1024 characters, such as /metrics',
} as const;

export type MetricsEndpoint = { readonly port: number; readonly path: string };

type Labels = Readonly<Record<string, string>>;

export const declaresMetrics = (labels: Labels): boolean =>
  Object.hasOwn(labels, METRICS_PORT_LABEL);

/** The endpoint, or what is wrong with the labels. Any client can set them to any text. */
export function metricsEndpointOf(labels: Labels): MetricsEndpoint | string {
  const { [METRICS_PORT_LABEL]: port = '', [METRICS_PATH_LABEL]: path = '/metrics' } = labels;
  if (!METRICS_PORT.pattern.test(port))
    return `${METRICS_PORT_LABEL} is not ${METRICS_PORT.expected}`;
  if (!METRICS_PATH.pattern.test(path))
    return `${METRICS_PATH_LABEL} is not ${METRICS_PATH.expected}`;
  return { port: Number(port), path };
}

/** The upper bounds of the latency histogram. Nodes report only the counts, so these never change. */
export const LATENCY_BOUNDS_MS = [5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000] as const;
