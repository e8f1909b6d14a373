/** What the edge thread has counted between two of its reports. */
import type { RequestTotals } from '../../../shared/lanes/telemetry.ts';
import type { RequestCounts } from '../../../shared/wire/gen/edge.ts';

export const totalsOf = ({ serviceId, byClass, latencySumMs }: RequestCounts): RequestTotals => ({
  serviceId,
  requests: byClass.reduce((sum, count) => sum + count, 0),
  errors: byClass[4] ?? 0,
  latencyMs: latencySumMs,
});

export function countedSince(
  before: readonly RequestCounts[],
  now: readonly RequestCounts[],
): RequestTotals[] {
  const earlier = new Map(before.map((each) => [each.serviceId, totalsOf(each)]));
  return now.map(totalsOf).map((total) => {
    const old = earlier.get(total.serviceId);
    // The counts start again when a service has been without a route.
    if (old === undefined || total.requests < old.requests) return total;
    return {
      serviceId: total.serviceId,
      requests: total.requests - old.requests,
      errors: Math.max(0, total.errors - old.errors),
      latencyMs: Math.max(0, total.latencyMs - old.latencyMs),
    };
  });
}
