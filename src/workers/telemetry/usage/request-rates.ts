/** Turns the proxy's counts into the rates of one slot of the usage history (USG7). */
import type { RequestTotals } from '../../../shared/lanes/telemetry.ts';
import { latencySeries, requestSeries, USAGE } from '../../../shared/model/monitoring/usage.ts';
import type { CpuAndMemory } from '../../../shared/wire/gen/usage.ts';

const SLOT_SECONDS = USAGE.sampleMs / 1000;

/** A series holds two figures, which have the names of their first use. */
const rates = (first: number, second: number): CpuAndMemory => ({
  cpus: first / SLOT_SECONDS,
  memoryBytes: second / SLOT_SECONDS,
});

export class RequestRates {
  #sums = new Map<string, RequestTotals>();

  /** Each call names all services that the proxy counts. */
  add(added: readonly RequestTotals[]): void {
    const sums = added.map(({ serviceId, ...more }): [string, RequestTotals] => {
      const { requests = 0, errors = 0, latencyMs = 0 } = this.#sums.get(serviceId) ?? {};
      return [
        serviceId,
        {
          serviceId,
          requests: requests + more.requests,
          errors: errors + more.errors,
          latencyMs: latencyMs + more.latencyMs,
        },
      ];
    });
    this.#sums = new Map(sums);
  }

  /** By series ID, since the last call. */
  take(): Map<string, CpuAndMemory> {
    const series = new Map<string, CpuAndMemory>();
    for (const [serviceId, { requests, errors, latencyMs }] of this.#sums) {
      series.set(requestSeries(serviceId), rates(requests, errors));
      series.set(latencySeries(serviceId), rates(latencyMs, 0));
      this.#sums.set(serviceId, { serviceId, requests: 0, errors: 0, latencyMs: 0 });
    }
    return series;
  }
}
