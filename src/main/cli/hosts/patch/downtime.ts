/** Measures for how long services have no ready task, from the states that a run reads about once a second. */
import { isServing } from '../../../../shared/model/tasks/task-condition.ts';
import { type Baseline, expectedOf } from './baseline.ts';
import type { State } from './state.ts';
import { exactSpanText } from '../../present/age.ts';

export const secondsText = (ms: number): string =>
  exactSpanText(Math.max(1, Math.round(ms / 1000)) * 1000);

export class Downtime {
  /** Both are by the service's name. */
  readonly #sinceMs = new Map<string, number>();
  readonly #endedMs = new Map<string, number>();

  /** @param lostNodeId a node that is about to reboot, and whose tasks may be the last that the leader hears of */
  observe(baseline: Baseline, state: State, nowMs: number, lostNodeId?: string): void {
    const lost = state.tasks.filter(
      (task) => task.nodeId === lostNodeId && isServing(task, undefined),
    );
    const down = new Set(
      expectedOf(baseline, state)
        .filter(
          ({ now }) => now.ready <= lost.filter((task) => task.serviceId === now.serviceId).length,
        )
        .map(({ now }) => now.name),
    );
    for (const name of down) this.#sinceMs.getOrInsert(name, nowMs);
    for (const [name, sinceMs] of this.#sinceMs) {
      if (down.has(name)) continue;
      this.#sinceMs.delete(name);
      this.#endedMs.set(name, (this.#endedMs.get(name) ?? 0) + nowMs - sinceMs);
    }
  }

  /** A sentence for each service, the longest outage first. */
  lines(nowMs: number): readonly string[] {
    return [
      ...Array.from(
        this.#sinceMs,
        ([name, sinceMs]) => `${name} has been down for ${secondsText(nowMs - sinceMs)}.`,
      ),
      ...[...this.#endedMs]
        .toSorted(([, a], [, b]) => b - a)
        .map(([name, ms]) => `${name} was down for ${secondsText(ms)}.`),
    ];
  }
}
