/** What a task must do before it counts as running, and how long that may take. */
import type { PageRequest } from '../wire/gen/routes.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import { hasComposeDefaults } from './compose-defaults.ts';
import { parseTimerMs } from './quantities.ts';
import { routesOf } from './routes/http-routes.ts';
import { routedPorts } from './routes/routed-ports.ts';
import { declaredTcpPorts } from './services/declared-ports.ts';
import { LABELS } from './labels/table.ts';

type Labels = Readonly<Record<string, string>>;

/** A service label. Zero turns off the wait for the ports, and the request after a deploy. */
export const START_TIMEOUT_LABEL = LABELS.startTimeout.key;

/** A service label: another service waits for its image's health check. Not below `com.skein.`, like `EXPOSED_LABEL`. */
export const AWAITED_HEALTHY_LABEL = LABELS.awaitedHealthy.key;

/** A service label: another service waits for it to complete, so no health check counts. */
export const AWAITED_COMPLETED_LABEL = LABELS.awaitedCompleted.key;

/** A container label, so that a change reaches the running tasks. */
export const UNHEALTHY_LABEL = LABELS.unhealthy.key;

const START_TIMEOUT_MS = 300_000;

export const startTimeoutMsOf = (labels: Labels): number =>
  parseTimerMs(labels[START_TIMEOUT_LABEL] ?? '') ?? START_TIMEOUT_MS;

/** Docker's values for the settings that a health check omits. */
export const HEALTH_DEFAULTS = { intervalMs: 30_000, timeoutMs: 30_000, retries: 3 } as const;

/** Whether the spec sets a check. An image may have one too, which only its node knows. */
export function hasHealthCheck({ task: { runtime } }: Pick<ServiceSpec, 'task'>): boolean {
  const [test] = (runtime?.case === 'container' && runtime.value.healthcheck?.test) || [];
  return test !== undefined && test !== 'NONE';
}

/** How long a task's health check may keep failing before its first success, whatever its retries. */
export const checkTimeoutMsOf = (labels: Labels): number =>
  hasComposeDefaults({ labels }) ? startTimeoutMsOf(labels) : 0;

/** The ports that must accept connections. */
export const awaitedPorts = (labels: Labels): readonly number[] =>
  startTimeoutMsOf(labels) === 0 ? [] : routedPorts(labels);

/** The Host header of the readiness probe: Django, for example, reports any other than its site's as an error. Empty without a route. */
export const probeHostOf = (labels: Labels): string =>
  routesOf(labels)
    .find(({ redirect }) => redirect === '')
    ?.host.replace('*', 'www') ?? '';

/** For each routed port, the request for its first route. */
export const pagesOf = (labels: Labels): PageRequest[] =>
  routesOf(labels)
    .filter(({ redirect }) => redirect === '')
    .filter(({ port }, at, all) => all.findIndex((each) => each.port === port) === at)
    .map(({ port, host, path, stripPath, tls }) => ({
      port,
      host: host.replace('*', 'www'),
      path: (!stripPath && path) || '/',
      scheme: tls === 'off' ? 'http' : 'https',
    }));

/** The ports of routes and of `expose`. */
const labeledPorts = (labels: Labels): readonly number[] =>
  declaredTcpPorts({ annotations: { labels }, endpoint: undefined });

/** A task keeps the labels that it was created with, so it would still wait for a port that has been corrected. */
export function isWaitOutdated(ofTask: Labels, ofService: Labels): boolean {
  if (checkTimeoutMsOf(ofTask) !== checkTimeoutMsOf(ofService)) return true;
  if (
    checkTimeoutMsOf(ofTask) > 0 &&
    labeledPorts(ofTask).some((port) => !labeledPorts(ofService).includes(port))
  )
    return true;
  const ports = awaitedPorts(ofTask);
  if (ports.length === 0) return false;
  const wanted = awaitedPorts(ofService);
  return (
    ports.some((port) => !wanted.includes(port)) ||
    startTimeoutMsOf(ofTask) !== startTimeoutMsOf(ofService)
  );
}
