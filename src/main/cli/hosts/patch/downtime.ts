/** Measures for how long services are down for their visitors, from the states that a run reads about once a second. */
import { isServing, isUp } from '../../../../shared/model/tasks/task-condition.ts';
import type { ServiceCondition } from '../../../../shared/wire/gen/problems.ts';
import { type Baseline, expectedOf } from './baseline.ts';
import type { State } from './state.ts';
import { exactSpanText } from '../../present/age.ts';

export const secondsText = (ms: number): string =>
  exactSpanText(Math.max(1, Math.round(ms / 1000)) * 1000);

export class Downtime {
  /** Both are by the service's name. */
  readonly #sinceMs = new Map<string, number>();
  readonly #endedMs = new Map<string, number>();
  /** The services whose outage began before this run. */
  #inherited: ReadonlySet<string> = new Set();

  /** @param baseline that of an earlier run, which this one continues */
  resume(baseline: Baseline, state: State, nowMs: number): void {
    this.observe(baseline, state, nowMs);
    this.#inherited = new Set(this.#sinceMs.keys());
  }

  /** @param lostNodeId a node that is about to reboot, and whose tasks may be the last that the leader hears of */
  observe(baseline: Baseline, state: State, nowMs: number, lostNodeId?: string): void {
    const nodes = new Map(state.nodes.map((node) => [node.id, node]));
    const byService = Map.groupBy(state.tasks, ({ serviceId }) => serviceId);
    const isDown = ({ serviceId, ready, endpoints }: ServiceCondition): boolean => {
      const tasks = byService.get(serviceId) ?? [];
      const lost = tasks.filter((task) => task.nodeId === lostNodeId && isServing(task, undefined));
      // The last task of a route or port gets requests until it has ended, even after it was told to stop.
      const answers =
        endpoints.length > 0 &&
        tasks.some((task) => task.nodeId !== lostNodeId && isUp(task, nodes.get(task.nodeId)));
      return ready <= lost.length && !answers;
    };
    const down = new Set(
      expectedOf(baseline, state).flatMap(({ now }) => (isDown(now) ? now.name : [])),
    );
    for (const name of down) this.#sinceMs.getOrInsert(name, nowMs);
    for (const [name, sinceMs] of this.#sinceMs) {
      if (down.has(name)) continue;
      this.#sinceMs.delete(name);
      this.#endedMs.set(name, (this.#endedMs.get(name) ?? 0) + nowMs - sinceMs);
    }
  }

  /** Forgets the outages that were expected from this time on, because the server has not rebooted. */
  retract(atMs: number): void {
    for (const [name, sinceMs] of this.#sinceMs) if (sinceMs === atMs) this.#sinceMs.delete(name);
  }

  /** A sentence for each service, the longest outage first. */
  lines(nowMs: number): readonly string[] {
    const span = (name: string, ms: number): string =>
      `${this.#inherited.has(name) ? 'at least ' : ''}${secondsText(ms)}`;
    return [
      ...Array.from(
        this.#sinceMs,
        ([name, sinceMs]) => `${name} has been down for ${span(name, nowMs - sinceMs)}.`,
      ),
      ...[...this.#endedMs]
        .toSorted(([, a], [, b]) => b - a)
        .map(([name, ms]) => `${name} was down for ${span(name, ms)}.`),
    ];
  }
}
