/** The `Metrics` service of every manager. Its code is loaded at the first call. */
import { stopping } from '../../../shared/rpc/unavailable.ts';
import type { Component } from '../../base/kit/components.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import type { Collector } from './collector.ts';
import type { MetricsSources } from './sources.ts';
import type { TaskScrapes } from './task-scrapes.ts';

export class MetricsService implements Component {
  readonly name = 'metrics';
  readonly services: readonly Implementation[];
  #collector: Collector | undefined;
  #scrapes: TaskScrapes | undefined;
  #isStopped = false;

  constructor(sources: MetricsSources) {
    const { store, links } = sources;
    const service = implement('Metrics', {
      GetMetrics: async (request, _caller, { signal }) => {
        const loaded = await import('./collector.ts');
        if (this.#isStopped) throw stopping();
        this.#collector ??= new loaded.Collector(sources);
        return { families: await this.#collector.collect(request, signal) };
      },
      ListScrapeTargets: async ({ stack }) => {
        const { listTargets } = await import('./targets.ts');
        return { targets: await listTargets(store, links, stack) };
      },
      ScrapeTask: async ({ taskId }, _caller, sink) => {
        const loaded = await import('./task-scrapes.ts');
        this.#scrapes ??= new loaded.TaskScrapes(store, links);
        await this.#scrapes.scrape(taskId, sink);
      },
    });
    this.services = [service];
  }

  stop(): void {
    this.#isStopped = true;
    this.#collector?.[Symbol.dispose]();
  }
}
