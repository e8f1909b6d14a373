/** The intervals and limits of resource usage, and the time grid of its history. */

export const USAGE = {
  /** Nodes sample at multiples of this on the wall clock, so that their series can be added up. */
  sampleMs: 10_000,
  hourMs: 3_600_000,
  /** The resolution of history beyond the last hour. */
  dayStepMs: 300_000,
  dayMs: 86_400_000,
  /** How long a manager shares a node's answer among its callers. */
  sharedMs: 5000,
  /** How long a manager waits for a node. */
  silenceMs: 3000,
  /** In one history answer. */
  seriesMax: 10_000,
  pointsMax: 100_000,
} as const;

/** The ID of the host's own series on a node. */
export const HOST_SERIES = '';

/** A service's requests and 5xx responses per second, on an entry node. */
export const requestSeries = (serviceId: string): string => `requests ${serviceId}`;
/** The sum of those requests' latencies, in milliseconds per second. */
export const latencySeries = (serviceId: string): string => `latency ${serviceId}`;

export type UsageWindow = {
  readonly startMs: number;
  readonly stepMs: number;
  readonly steps: number;
};

/** The time that nodes get to finish a sample. Without it, a sum over nodes could end in a dip. */
const SETTLE_MS = 2000;

/** The most recent `spanMs` at the best stored resolution that needs at most `pointsMax` steps. */
export function usageWindow(nowMs: number, spanMs: number, pointsMax: number): UsageWindow {
  const unitMs = spanMs > USAGE.hourMs ? USAGE.dayStepMs : USAGE.sampleMs;
  const sampledMs = Math.floor((nowMs - SETTLE_MS) / USAGE.sampleMs) * USAGE.sampleMs;
  const units = Math.ceil(spanMs / unitMs);
  const unitsPerStep = Math.max(1, Math.ceil(units / pointsMax));
  const stepMs = unitsPerStep * unitMs;
  const steps = Math.floor(units / unitsPerStep);
  return { startMs: Math.ceil(sampledMs / unitMs) * unitMs - steps * stepMs, stepMs, steps };
}

/** Whether a node can answer this in bounded time. */
export const isValidWindow = ({ startMs, stepMs, steps }: UsageWindow, series: number): boolean =>
  startMs % USAGE.sampleMs === 0 &&
  stepMs % USAGE.sampleMs === 0 &&
  stepMs > 0 &&
  steps * stepMs <= USAGE.dayMs &&
  series <= USAGE.seriesMax &&
  steps * series <= USAGE.pointsMax;

/** Of one step in `NodeSeries.values`. */
export const STEP_BYTES = 8;
