/** Adds the nodes' figures up. What no node has measured stays absent, and never becomes 0. */
import {
  latencySeries,
  requestSeries,
  type UsageWindow,
} from '../../../../../shared/model/monitoring/usage.ts';
import type {
  RequestPoint,
  ServiceUsage,
  TaskUsage,
  UsagePoint,
} from '../../../../../shared/wire/gen/usage.ts';
import type { NodeReport } from './answers.ts';
import { type SelectedService, sumOf } from './selection.ts';

export function measuredTask(task: TaskUsage, report: NodeReport | undefined): TaskUsage {
  const sample = report?.tasks.get(task.taskId);
  return sample === undefined
    ? task
    : { ...task, used: sample.used, cpuSeconds: sample.cpuSeconds };
}

export function serviceTotal({ tasks, ...names }: SelectedService): ServiceUsage {
  const used = tasks.flatMap((task) => task.used ?? []);
  const limits = tasks.map(({ limit }) => limit);
  const limit = sumOf(limits);
  return {
    ...names,
    runningTasks: tasks.length,
    measuredTasks: used.length,
    used: used.length === 0 && tasks.length > 0 ? undefined : sumOf(used),
    reserved: sumOf(tasks.map(({ reserved }) => reserved)),
    limit: {
      cpus: limits.every(({ cpus }) => cpus > 0) ? limit.cpus : 0,
      memoryBytes: limits.every(({ memoryBytes }) => memoryBytes > 0) ? limit.memoryBytes : 0,
    },
  };
}

/** The sums of series by ID. */
export class SeriesTotals {
  readonly #window: UsageWindow;
  readonly #sums = new Map<string, Float64Array>();

  constructor(window: UsageWindow) {
    this.#window = window;
  }

  add(id: string, pairs: Float32Array): void {
    const sums = this.#sums.get(id);
    if (sums === undefined) return void this.#sums.set(id, Float64Array.from(pairs));
    pairs.forEach((value, at) => {
      const sum = sums[at] ?? Number.NaN;
      if (!Number.isNaN(value)) sums[at] = Number.isNaN(sum) ? value : sum + value;
    });
  }

  requestPoints(serviceId: string): RequestPoint[] {
    const { startMs, stepMs, steps } = this.#window;
    const rates = this.#sums.get(requestSeries(serviceId));
    const latencies = this.#sums.get(latencySeries(serviceId));
    return Array.from({ length: steps }, (_, step) => {
      const requests = rates?.[step * 2] ?? Number.NaN;
      return {
        timeMs: startMs + step * stepMs,
        requests,
        errors: rates?.[step * 2 + 1] ?? 0,
        latencyMs: requests > 0 ? (latencies?.[step * 2] || 0) / requests : 0,
      };
    }).filter(({ requests }) => !Number.isNaN(requests));
  }

  points(id: string): UsagePoint[] {
    const { startMs, stepMs, steps } = this.#window;
    const sums = this.#sums.get(id);
    const points: UsagePoint[] = [];
    for (let step = 0; step < steps; step++) {
      const cpus = sums?.[step * 2] ?? Number.NaN;
      if (Number.isNaN(cpus)) continue;
      points.push({
        timeMs: startMs + step * stepMs,
        // Removes the noise of 32-bit floats.
        cpus: Math.round(cpus * 1e6) / 1e6,
        memoryBytes: Math.min(Math.round(sums?.[step * 2 + 1] ?? 0), Number.MAX_SAFE_INTEGER),
      });
    }
    return points;
  }
}
