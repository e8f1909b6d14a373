/** Counts responses by service, class of status and latency, for metrics. */
import { LATENCY_BOUNDS_MS } from '../../shared/model/monitoring/metrics.ts';
import type { RequestCounts } from '../../shared/wire/gen/edge.ts';

const REPORT_MS = 1000;
const BOUNDS_MS = [...LATENCY_BOUNDS_MS, Infinity];

const noCounts = (serviceId: string) => ({
  serviceId,
  byClass: [0, 0, 0, 0, 0],
  byLatency: BOUNDS_MS.map(() => 0),
  latencySumMs: 0,
});

export class RequestCounter {
  readonly #counts = new Map<string, ReturnType<typeof noCounts>>();
  readonly #report: (counts: readonly RequestCounts[]) => void;
  #timer: NodeJS.Timeout | undefined;

  /** `report` gets all counts, at most once a second. */
  constructor(report: (counts: readonly RequestCounts[]) => void) {
    this.#report = report;
  }

  add(serviceId: string, status: number, latencyMs: number): void {
    const counts = this.#counts.getOrInsertComputed(serviceId, noCounts);
    const at = Math.min(5, Math.floor(status / 100)) - 1;
    counts.byClass[at] = (counts.byClass[at] ?? 0) + 1;
    const bucket = BOUNDS_MS.findIndex((boundMs) => latencyMs <= boundMs);
    counts.byLatency[bucket] = (counts.byLatency[bucket] ?? 0) + 1;
    counts.latencySumMs += latencyMs;
    this.#timer ??= setTimeout(() => this.#flush(), REPORT_MS).unref();
  }

  keepOnly(serviceIds: ReadonlySet<string>): void {
    for (const id of this.#counts.keys()) if (!serviceIds.has(id)) this.#counts.delete(id);
  }

  stop(): void {
    clearTimeout(this.#timer);
  }

  #flush(): void {
    this.#timer = undefined;
    this.#report([...this.#counts.values()]);
  }
}
