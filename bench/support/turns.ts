/**
 * Measures this thread's event-loop iterations (*turns*), in wall time and in thread CPU time. Wall
 * time includes whatever else the host did meanwhile; CPU time only the thread's own work.
 *
 * It samples once per turn, in the check phase, and neither keeps the loop alive nor wakes it.
 */
import { createHistogram, performance, PerformanceObserver } from 'node:perf_hooks';
import { clockMs } from '../crowd/messages.ts';

export type Turn = {
  /** The turn's start and end: two consecutive samples, as times of `clockMs`. */
  readonly fromMs: number;
  readonly toMs: number;
  /** How long the event loop was idle during the turn. */
  readonly idleMs: number;
  /** How long garbage collection paused the thread during the turn. */
  readonly gcMs: number;
  readonly cpuMs: number;
};

export type TurnsReading = {
  readonly turns: number;
  readonly longestMs: number;
  /** The longest turn and the 99th percentile, by CPU time. */
  readonly longestCpuMs: number;
  readonly p99CpuMs: number;
  /** The fraction of the thread's CPU time that was spent in turns of more than 10 ms. */
  readonly longShare: number;
  /** The total of all garbage collection pauses, and the longest one. */
  readonly gcMs: number;
  readonly longestGcMs: number;
};

/**
 * A turn with more CPU time than this counts as long. It is the limit that Skein's design aims for.
 */
const LONG_MS = 10;
/** How many of the longest turns are kept. */
const KEPT = 20;
/** Shorter garbage collection pauses are not attributed to a turn. */
const STOP_MS = 1;

export class Turns {
  #longest: Omit<Turn, 'gcMs'>[] = [];
  #stops: { readonly atMs: number; readonly ms: number }[] = [];
  /** A histogram of the turns' CPU times, in microseconds. */
  readonly #times = createHistogram();
  #longestMs = 0;
  #cpuMs = 0;
  #longCpuMs = 0;
  #gcMs = 0;
  #longestGcMs = 0;
  #last = { cpu: process.threadCpuUsage(), idleMs: 0, atMs: clockMs() };

  /** Starts sampling. That adds a small cost to each turn, so it is off by default. */
  watch(): void {
    const startMs = clockMs() - performance.now();
    const gc = new PerformanceObserver((list) => {
      for (const { startTime, duration } of list.getEntries()) {
        this.#gcMs += duration;
        this.#longestGcMs = Math.max(this.#longestGcMs, duration);
        if (duration >= STOP_MS) this.#stops.push({ atMs: startMs + startTime, ms: duration });
      }
    });
    gc.observe({ entryTypes: ['gc'] });
    this.#last = { ...this.#last, cpu: process.threadCpuUsage(), atMs: clockMs() };
    this.#watchNext();
  }

  #watchNext(): void {
    // An unreferenced immediate runs in the next turn, but does not cause one.
    setImmediate(() => {
      this.#check();
      this.#watchNext();
    }).unref();
  }

  #check(): void {
    const cpu = process.threadCpuUsage();
    const atMs = clockMs();
    const idledMs = performance.nodeTiming.idleTime;
    const last = this.#last;
    this.#last = { cpu, idleMs: idledMs, atMs };
    const cpuMs = (cpu.user + cpu.system - last.cpu.user - last.cpu.system) / 1000;
    const idleMs = idledMs - last.idleMs;
    const wallMs = atMs - last.atMs - idleMs;
    this.#times.record(Math.max(1, Math.round(cpuMs * 1000)));
    this.#cpuMs += cpuMs;
    this.#longestMs = Math.max(this.#longestMs, wallMs);
    if (cpuMs < LONG_MS) return;
    this.#longCpuMs += cpuMs;
    this.#keep({ fromMs: last.atMs, toMs: atMs, idleMs, cpuMs });
  }

  #keep(turn: Omit<Turn, 'gcMs'>): void {
    if (turn.cpuMs <= (this.#longest[KEPT - 1]?.cpuMs ?? 0)) return;
    this.#longest = [...this.#longest, turn].toSorted((a, b) => b.cpuMs - a.cpuMs).slice(0, KEPT);
  }

  /** The longest turns by CPU time, longest first. */
  get longest(): readonly Turn[] {
    return this.#longest.map((turn) => ({ ...turn, gcMs: this.#gcMsWithin(turn) }));
  }

  /**
   * The garbage collection pauses within a turn. They are matched afterwards, because the observer
   * reports them in a later turn.
   */
  #gcMsWithin({ fromMs, toMs }: Omit<Turn, 'gcMs'>): number {
    const within = this.#stops.filter(({ atMs }) => atMs >= fromMs && atMs < toMs);
    return within.reduce((sum, { ms }) => sum + ms, 0);
  }

  read(): TurnsReading {
    return {
      turns: this.#times.count,
      longestMs: this.#longestMs,
      longestCpuMs: this.#times.max / 1000,
      p99CpuMs: this.#times.percentile(99) / 1000,
      longShare: this.#longCpuMs / Math.max(1, this.#cpuMs),
      gcMs: this.#gcMs,
      longestGcMs: this.#longestGcMs,
    };
  }

  /** Clears all readings, to start a new measurement. */
  reset(): void {
    this.#longest = [];
    this.#stops = [];
    this.#times.reset();
    this.#longestMs = 0;
    this.#cpuMs = 0;
    this.#longCpuMs = 0;
    this.#gcMs = 0;
    this.#longestGcMs = 0;
  }
}
