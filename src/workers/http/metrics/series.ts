/** Skein's own series in Prometheus' text format. */
import { Counter, Gauge, Registry } from '@prometheus-io/client';
import type { MetricFamily } from '../../../shared/wire/gen/metrics.ts';
import type { ConsoleRequest } from '../api/handler.ts';
import type { Response } from '../docker/responses.ts';

/** Each response has its own registry, so the series of a removed object end with it. */
export function textOf(families: readonly MetricFamily[]): Promise<string> {
  const registry = new Registry();
  for (const { name, help, counter, labelNames, samples } of families) {
    const options = { name, help, labelNames, registers: [registry] };
    const metric = counter ? new Counter(options) : new Gauge(options);
    for (const { labelValues, value } of samples) {
      const labels = Object.fromEntries(
        labelNames.map((label, at) => [label, labelValues[at] ?? '']),
      );
      if (metric instanceof Counter) metric.inc(labels, value);
      else metric.set(labels, value);
    }
  }
  return registry.metrics();
}

export async function serveSeries(
  { cluster, params, signal }: ConsoleRequest,
  of: string,
): Promise<Response> {
  const { families } = await cluster.metrics.GetMetrics(
    { of, nodeId: params['id'] ?? '' },
    { signal },
  );
  const headers = { 'Content-Type': Registry.PROMETHEUS_CONTENT_TYPE };
  return { status: 200, headers, body: Buffer.from(await textOf(families)) };
}
