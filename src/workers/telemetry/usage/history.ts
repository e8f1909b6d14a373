/** A node's usage history: an hour and a day for the host, each running task and each service. */
import { STEP_BYTES, USAGE, type UsageWindow } from '../../../shared/model/monitoring/usage.ts';
import type { CpuAndMemory } from '../../../shared/wire/gen/usage.ts';
import { Ring } from './ring.ts';

/** Each takes 5 KB. */
export const SERIES_MAX = 5000;

const SAMPLES_PER_DAY_STEP = USAGE.dayStepMs / USAGE.sampleMs;
/** A minute and a step more than promised, for a manager whose clock is behind. */
const HOUR_SLOTS = USAGE.hourMs / USAGE.sampleMs + 6;
const DAY_SLOTS = USAGE.dayMs / USAGE.dayStepMs + 1;

export type Series = {
  /**
   * Whether managers add the series to those of other nodes. Time without a sample then counts as 0 in a
   * mean, or a task that moves would count on both nodes.
   */
  readonly isShare: boolean;
  readonly hour: Ring;
  readonly day: Ring;
};

export const newSeries = (isShare: boolean): Series => ({
  isShare,
  hour: new Ring(HOUR_SLOTS),
  day: new Ring(DAY_SLOTS),
});

export class History {
  /** By ID; the one that has had no sample for the longest time comes first. */
  readonly series: Map<string, Series>;
  /** The end of the last slot that was recorded. */
  #endMs = 0;

  constructor(series = new Map<string, Series>()) {
    this.series = series;
    for (const { hour } of series.values()) {
      this.#endMs = Math.max(this.#endMs, (hour.last + 1) * USAGE.sampleMs);
    }
  }

  /** Records the slot that ends at `endMs`. */
  record(
    endMs: number,
    wholes: ReadonlyMap<string, CpuAndMemory>,
    shares: ReadonlyMap<string, CpuAndMemory>,
  ): void {
    this.#endMs = endMs;
    const slot = endMs / USAGE.sampleMs - 1;
    for (const [id, amount] of wholes) this.#put(id, false, slot, amount);
    for (const [id, amount] of shares) this.#put(id, true, slot, amount);
    const oldest = slot - DAY_SLOTS * SAMPLES_PER_DAY_STEP;
    for (const [id, { hour }] of this.series) {
      if (this.series.size <= SERIES_MAX && hour.last >= oldest) break;
      this.series.delete(id);
    }
  }

  /** The `values` of a `NodeSeries`; undefined if there is no sample in the window. */
  read(id: string, { startMs, stepMs, steps }: UsageWindow): Uint8Array | undefined {
    const series = this.series.get(id);
    if (series === undefined) return undefined;
    const isDay = startMs % USAGE.dayStepMs === 0 && stepMs % USAGE.dayStepMs === 0;
    const [ring, slotMs] = isDay ? [series.day, USAGE.dayStepMs] : [series.hour, USAGE.sampleMs];
    const values = Buffer.alloc(steps * STEP_BYTES);
    let hasSample = false;
    for (let step = 0; step < steps; step++) {
      const fromMs = startMs + step * stepMs;
      const { cpus, memoryBytes, samples } = ring.sum(fromMs / slotMs, stepMs / slotMs);
      const elapsedSlots = Math.min(stepMs, this.#endMs - fromMs) / slotMs;
      const slots = series.isShare ? elapsedSlots : samples;
      const divisor = samples > 0 && slots > 0 ? slots : Number.NaN;
      values.writeFloatLE(cpus / divisor, step * STEP_BYTES);
      values.writeFloatLE(memoryBytes / divisor, step * STEP_BYTES + 4);
      hasSample ||= divisor > 0;
    }
    return hasSample ? values : undefined;
  }

  #put(id: string, isShare: boolean, slot: number, amount: CpuAndMemory): void {
    const series = this.series.get(id) ?? newSeries(isShare);
    this.series.delete(id);
    this.series.set(id, series);
    series.hour.put(slot, amount.cpus, amount.memoryBytes);
    const daySlot = Math.floor(slot / SAMPLES_PER_DAY_STEP);
    const sum = series.hour.sum(daySlot * SAMPLES_PER_DAY_STEP, SAMPLES_PER_DAY_STEP);
    const divisor = isShare ? SAMPLES_PER_DAY_STEP : sum.samples;
    series.day.put(daySlot, sum.cpus / divisor, sum.memoryBytes / divisor);
  }
}
