/** Samples the host and its running tasks every 10 seconds, and keeps their history. */
import { atMost } from '../../../shared/kit/async-streams.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import type { RecordedTask, TaskPlace } from '../../../shared/lanes/telemetry.ts';
import { HOST_SERIES, USAGE } from '../../../shared/model/monitoring/usage.ts';
import type {
  CpuAndMemory,
  GetNodeHistoryRequest,
  GetNodeHistoryResponse,
  GetNodeUsageResponse,
} from '../../../shared/wire/gen/usage.ts';
import { TemporaryError } from '../../../shared/host/tasks/errors.ts';
import { loadHistory, saveHistory } from './history-file.ts';
import { History } from './history.ts';
import type { Meter } from './meters.ts';
import { Rate } from './rate.ts';
import { RequestRates } from './request-rates.ts';

/** A rate needs two samples, so whatever is new gets a few early ones. */
const EARLY = { everyMs: 500, samples: 4 } as const;
/** A slot is recorded after this time, with the previous samples of meters that are still being read. */
const ROUND_MS = 1500;
export const SAVE_MS = 30 * 60_000;

export type SamplerOptions = {
  readonly file: string;
  readonly host: Meter;
  readonly meterOf: (place: TaskPlace, stop: AbortSignal) => Meter;
  readonly nowMs: () => number;
  /** The counter of a task, or of the host, has changed. */
  readonly onOomKills: (id: string, count: number) => void;
  readonly warn: (fields: Readonly<Record<string, unknown>>, text: string) => void;
};

type Sampled = { readonly rate: Rate; earlySamples: number; hasWarned: boolean };
type SampledTask = Sampled & { readonly serviceId: string; readonly stop: AbortController };

export class Sampler {
  readonly requests = new RequestRates();
  readonly #options: SamplerOptions;
  readonly #history: History;
  readonly #host: Sampled;
  readonly #tasks = new Map<string, SampledTask>();
  /** Resolves when the host has had the time for a rate. */
  readonly #warm = Promise.withResolvers<void>();
  readonly #saveTimer = setInterval(() => void this.#save(), SAVE_MS);
  #roundTimer: NodeJS.Timeout | undefined;
  #earlyTimer: NodeJS.Timeout | undefined;
  #saved: Promise<void> = Promise.resolve();

  constructor(options: SamplerOptions) {
    this.#options = options;
    this.#history = this.#load();
    this.#host = this.#sampled(options.host);
    void this.#read(HOST_SERIES, this.#host);
    this.#scheduleEarly();
    this.#scheduleRound(options.nowMs());
  }

  put({ taskId, serviceId, place, hasEnded }: RecordedTask): void {
    if (hasEnded) return this.remove(taskId);
    const task = this.#tasks.getOrInsertComputed(taskId, () => {
      const stop = new AbortController();
      return { ...this.#sampled(this.#options.meterOf(place, stop.signal)), serviceId, stop };
    });
    task.earlySamples = EARLY.samples;
    this.#scheduleEarly();
  }

  /** The task's usage stays in the series of its service. */
  remove(taskId: string): void {
    this.#tasks.get(taskId)?.stop.abort();
    this.#tasks.delete(taskId);
    this.#history.series.delete(taskId);
  }

  async latest(): Promise<GetNodeUsageResponse> {
    await this.#warm.promise;
    const tasks = [...this.#tasks].flatMap(([taskId, { rate }]) => {
      const { latest } = rate;
      return latest === undefined ? [] : [{ taskId, ...latest }];
    });
    return { host: this.#host.rate.latest?.used, tasks, disks: [] };
  }

  history({ ids, ...window }: GetNodeHistoryRequest): GetNodeHistoryResponse {
    const series = [...new Set(ids)].flatMap((id) => {
      const values = this.#history.read(id, window);
      return values === undefined ? [] : [{ id, values }];
    });
    return { series };
  }

  async close(): Promise<void> {
    clearInterval(this.#saveTimer);
    clearTimeout(this.#roundTimer);
    clearTimeout(this.#earlyTimer);
    this.#warm.resolve();
    for (const { stop } of this.#tasks.values()) stop.abort();
    await this.#save();
  }

  #sampled(meter: Meter): Sampled {
    const rate = new Rate(meter, this.#options.nowMs);
    return { rate, earlySamples: EARLY.samples, hasWarned: false };
  }

  #all(): (readonly [string, Sampled])[] {
    return [[HOST_SERIES, this.#host], ...this.#tasks];
  }

  #scheduleEarly(): void {
    this.#earlyTimer ??= setTimeout(() => {
      this.#earlyTimer = undefined;
      const due = this.#all().filter(([, each]) => each.earlySamples > 0 && !each.rate.latest);
      for (const [id, sampled] of due) {
        sampled.earlySamples -= 1;
        const read = this.#read(id, sampled);
        if (id === HOST_SERIES) void read.then(this.#warm.resolve);
      }
      if (this.#host.rate.latest !== undefined) this.#warm.resolve();
      if (due.length > 0) this.#scheduleEarly();
    }, EARLY.everyMs);
  }

  #scheduleRound(afterMs: number): void {
    const { nowMs } = this.#options;
    const dueMs = (Math.floor(afterMs / USAGE.sampleMs) + 1) * USAGE.sampleMs;
    this.#roundTimer = setTimeout(() => {
      // A timer can fire a little early or late, and the clock can be set meanwhile.
      const endMs = Math.round(nowMs() / USAGE.sampleMs) * USAGE.sampleMs;
      this.#scheduleRound(endMs);
      void this.#round(endMs);
    }, dueMs - nowMs());
  }

  async #round(endMs: number): Promise<void> {
    const requests = this.requests.take();
    const reads = this.#all().map(([id, sampled]) => this.#read(id, sampled));
    await atMost(ROUND_MS, Promise.all(reads));
    const wholes = new Map<string, CpuAndMemory>();
    const services = new Map<string, CpuAndMemory>();
    for (const [id, { rate }] of this.#all()) {
      const used = rate.latest?.used;
      if (used === undefined) continue;
      wholes.set(id, used);
      const serviceId = this.#tasks.get(id)?.serviceId;
      if (!serviceId) continue;
      const { cpus = 0, memoryBytes = 0 } = services.get(serviceId) ?? {};
      services.set(serviceId, {
        cpus: cpus + used.cpus,
        memoryBytes: memoryBytes + used.memoryBytes,
      });
    }
    this.#history.record(endMs, wholes, new Map([...services, ...requests]));
  }

  async #read(taskId: string, sampled: Sampled): Promise<void> {
    try {
      const { rate } = sampled;
      const { oomKills } = rate;
      await rate.read();
      if (rate.oomKills !== oomKills) this.#options.onOomKills(taskId, rate.oomKills);
    } catch (error) {
      // An outage of the engine is reported elsewhere, and once for all tasks.
      const isGone = this.#tasks.get(taskId)?.stop.signal.aborted ?? taskId !== HOST_SERIES;
      if (error instanceof TemporaryError || isGone || sampled.hasWarned) return;
      sampled.hasWarned = true;
      this.#options.warn({ taskId, error: whyOf(error) }, "cannot measure a task's usage");
    }
  }

  #load(): History {
    const { file, warn } = this.#options;
    try {
      return loadHistory(file);
    } catch (error) {
      warn({ file, error: whyOf(error) }, 'cannot read the usage history; starting a new one');
      return new History();
    }
  }

  #save(): Promise<void> {
    const { file, warn } = this.#options;
    return (this.#saved = this.#saved
      .then(() => saveHistory(file, this.#history))
      .catch((error) => warn({ file, error: whyOf(error) }, 'cannot save the usage history')));
  }
}
