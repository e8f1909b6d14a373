/** The figures of a routed service's charts. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { TrafficSeries } from '../../../shared/console/views.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';

export type Traffic = Omit<TrafficSeries, 'releases'> & { readonly notes: readonly string[] };

const rounded = (value: number): number => Math.round(value * 10) / 10;

export async function trafficOf(
  { usage }: Cluster,
  serviceId: string,
  spanMs: number,
  signal: AbortSignal,
): Promise<Traffic> {
  const request = { of: 'requests', serviceIds: [serviceId], spanMs };
  const history = await usage.GetUsageHistory(request, { signal });
  const { startMs, stepMs, steps, requests } = history;
  const byTime = new Map(requests[0]?.points.map((point) => [point.timeMs, point]));
  const times = Array.from({ length: steps }, (_, at) => startMs + at * stepMs);
  const points = times.map((time) => byTime.get(time));
  return {
    times,
    requests: points.map((point) => (point ? rounded(60 * point.requests) : null)),
    errors: points.map((point) => (point ? rounded(60 * point.errors) : null)),
    latency: points.map((point) => (point?.requests ? rounded(point.latencyMs) : null)),
    notes: history.notes.map(({ text }) => text),
  };
}

export function trafficSeries(
  traffic: Traffic | undefined,
  releases: readonly Release[],
): TrafficSeries {
  const { times = [], requests = [], errors = [], latency = [] } = traffic ?? {};
  return {
    times,
    requests,
    errors,
    latency,
    releases: releases
      .map(({ number, time }) => ({ number, time: millisOf(time) }))
      .filter(({ time }) => time >= (times[0] ?? Infinity)),
  };
}
