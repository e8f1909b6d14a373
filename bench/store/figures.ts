/** Records the cost of store operations: CPU time, and the longest event-loop iteration. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Label, Session } from '../kit/bench.ts';

/** Collects the samples of one scenario's rounds, by operation and metric. */
export class Figures {
  readonly #scenario: string;
  readonly #bySide = new Map<string, { readonly label: Label; readonly samples: number[] }>();

  constructor(scenario: string) {
    this.#scenario = scenario;
  }

  add(side: string, figure: Pick<Label, 'metric' | 'unit' | 'goal'>, of: number): void {
    const key = `${side} ${figure.metric}`;
    const label: Label = { scenario: this.#scenario, side, better: 'less', ...figure };
    const known = this.#bySide.get(key) ?? { label, samples: [] as number[] };
    known.samples.push(of);
    this.#bySide.set(key, known);
  }

  /**
   * Runs each piece of work in its own event-loop iteration, and records the CPU time per item and
   * that of the longest piece. It uses CPU time, because on a busy host wall time mostly measures
   * other processes.
   */
  async measure(side: string, count: number, pieces: Iterable<() => void>): Promise<void> {
    let busyMs = 0;
    let longestMs = 0;
    for (const piece of pieces) {
      const cpu = process.threadCpuUsage();
      piece();
      const used = process.threadCpuUsage(cpu);
      const cpuMs = (used.user + used.system) / 1000;
      busyMs += cpuMs;
      longestMs = Math.max(longestMs, cpuMs);
      await nextTurn();
    }
    this.add(side, { metric: 'cpu', unit: 'us each' }, (busyMs * 1000) / count);
    this.add(side, { metric: 'turn', unit: 'ms at most' }, longestMs);
  }

  /** Records the CPU time per call, for `count` calls that `run` makes synchronously. */
  calls(side: string, count: number, run: () => void): void {
    const cpu = process.threadCpuUsage();
    run();
    const used = process.threadCpuUsage(cpu);
    this.add(side, { metric: 'cpu', unit: 'us each' }, (used.user + used.system) / count);
  }

  /** Like `measure`, for work that schedules each of its later steps through `defer`. */
  async measureTurns(
    side: string,
    count: number,
    work: (defer: (run: () => void) => void) => Promise<void>,
  ): Promise<void> {
    let busyMs = 0;
    let longestMs = 0;
    let cpu = process.threadCpuUsage();
    const note = (): void => {
      const used = process.threadCpuUsage(cpu);
      const cpuMs = (used.user + used.system) / 1000;
      busyMs += cpuMs;
      longestMs = Math.max(longestMs, cpuMs);
    };
    await work((run) => {
      note();
      setImmediate(() => {
        cpu = process.threadCpuUsage();
        run();
      });
    });
    note();
    this.add(side, { metric: 'cpu', unit: 'us each' }, (busyMs * 1000) / count);
    this.add(side, { metric: 'turn', unit: 'ms at most' }, longestMs);
  }

  report(session: Session): void {
    for (const { label, samples } of this.#bySide.values()) session.record(label, samples);
  }
}
