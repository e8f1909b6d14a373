/**
 * Reads a process's CPU time and memory from /proc. A node's figures include its traffic processes.
 */
import assert from 'node:assert/strict';
import { existsSync, readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { isTrafficProcess, readProcessFile } from '../../src/main/network/traffic/locate.ts';
import { clockMs } from '../crowd/messages.ts';
import { sum } from '../kit/stats.ts';

/** The unit of the CPU times in /proc (USER_HZ). */
const TICKS_PER_SECOND = 100;

/** User and system seconds in a `stat` file. */
function seconds(stat: string): number {
  // The process name is in parentheses and may contain spaces, so split only what follows it.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}

type ThreadUsage = { readonly name: string; readonly cpuMs: number };

/** V8's threads collect garbage and compile; libuv's do file I/O. */
const THREAD_NAMES: Readonly<Record<string, string>> = {
  'node-V8Worker': 'V8',
  'libuv-worker': 'libuv',
};

export type Usage = {
  /** The name and CPU time of each thread, by thread ID. */
  readonly threads: ReadonlyMap<string, ThreadUsage>;
  /** The total CPU time, including threads that have ended, with a resolution of 10 ms. */
  readonly cpuMs: number;
  readonly writtenBytes: number;
};

/** The usage of several processes together. */
export function usageOf(stats: readonly ProcessStat[]): Usage {
  const all = stats.map((stat) => stat.usage());
  return {
    threads: new Map(all.flatMap(({ threads }) => [...threads])),
    cpuMs: sum(all.map(({ cpuMs }) => cpuMs)),
    writtenBytes: sum(all.map(({ writtenBytes }) => writtenBytes)),
  };
}

/** CPU milliseconds between two readings, by thread name. */
export function cpuByThread(before: Usage, after: Usage): ReadonlyMap<string, number> {
  const used = new Map<string, number>();
  let unexplainedMs = after.cpuMs - before.cpuMs;
  for (const [id, { name, cpuMs }] of after.threads) {
    const ms = cpuMs - (before.threads.get(id)?.cpuMs ?? 0);
    used.set(name, (used.get(name) ?? 0) + ms);
    unexplainedMs -= ms;
  }
  // Attribute the rest to threads that have ended, unless rounding explains it: user and system
  // time are each rounded to a tick.
  if (unexplainedMs > 2000 / TICKS_PER_SECOND) used.set('ended', unexplainedMs);
  return used;
}

/** The traffic processes that a daemon has started. */
const trafficChildren = (pid: number): number[] =>
  (readProcessFile(pid, `task/${pid}/children`).match(/\d+/g) ?? [])
    .map(Number)
    .filter(isTrafficProcess);

/** A field of a file in /proc/PID, summed over the processes. */
export function bytesOf(pids: readonly number[], file: string, field: string): number {
  const pattern = new RegExp(`^${field}:\\s+(\\d+) kB`, 'm');
  return sum(
    pids.map(
      (pid) => Number(pattern.exec(readFileSync(`/proc/${pid}/${file}`, 'utf8'))?.[1]) * 1024,
    ),
  );
}

export class ProcessStat {
  readonly pid: number;
  readonly #folder: string;
  /** The most CPU, in cores, that the process uses while it is idle. */
  idleCores = IDLE_CORES;

  constructor(pid: number | undefined) {
    assert(pid !== undefined, 'the process did not start');
    this.pid = pid;
    this.#folder = `/proc/${pid}`;
  }

  get pids(): readonly number[] {
    return [this.pid, ...trafficChildren(this.pid)];
  }

  /** User and system time of all threads so far. */
  cpuSeconds(): number {
    return sum(this.pids.map((pid) => seconds(readFileSync(`/proc/${pid}/stat`, 'utf8'))));
  }

  /** Exact CPU time by thread, and the bytes that the daemon has written to files and sockets so far. */
  usage(): Usage {
    const threads = new Map<string, ThreadUsage>();
    for (const id of this.list('task')) {
      const read = (file: string): string =>
        readFileSync(`/proc/${id}/task/${id}/${file}`, 'utf8').trim();
      try {
        const name = this.#folder.endsWith(`/${id}`) ? 'main' : read('comm');
        const [ranNs = 0] = read('schedstat').split(' ').map(Number);
        threads.set(id, { name: THREAD_NAMES[name] ?? name, cpuMs: ranNs / 1e6 });
      } catch (error) {
        // Ignore the error if the thread has ended meanwhile.
        if (existsSync(`/proc/${id}`)) throw error;
      }
    }
    const [, written] = /wchar: (\d+)/.exec(readFileSync(`${this.#folder}/io`, 'utf8')) ?? [];
    return { threads, cpuMs: this.cpuSeconds() * 1000, writtenBytes: Number(written) };
  }

  /** Lists the thread IDs or the file descriptors of the processes. */
  list(directory: 'task' | 'fd'): string[] {
    return this.pids.flatMap((pid) => readdirSync(`/proc/${pid}/${directory}`));
  }

  /** Open files and sockets. */
  descriptors(): number {
    return this.list('fd').length;
  }

  /** Resident size now, in bytes. */
  residentBytes(): number {
    return bytesOf([this.pid], 'status', 'VmRSS') + this.#trafficBytes();
  }

  /** PSS now, in bytes, and the part of it that no file backs. */
  proportionalBytes(): { readonly total: number; readonly anonymous: number } {
    const bytes = (field: string): number => bytesOf(this.pids, 'smaps_rollup', field);
    return { total: bytes('Pss'), anonymous: bytes('Anonymous') };
  }

  /** Largest resident size since `resetPeak`, in bytes. Traffic processes count with their current size. */
  peakBytes(): number {
    return bytesOf([this.pid], 'status', 'VmHWM') + this.#trafficBytes();
  }

  resetPeak(): void {
    writeFileSync(`${this.#folder}/clear_refs`, '5');
  }

  /**
   * The traffic processes' anonymous memory. It excludes the executable, which they share with the
   * daemon.
   */
  #trafficBytes(): number {
    return bytesOf(trafficChildren(this.pid), 'status', 'RssAnon');
  }
}

const WINDOW_MS = 500;
/** A process counts as idle after this many consecutive sampling windows with only idle CPU use. */
const QUIET_WINDOWS = 2;
/** The default idle threshold, in cores. An idle manager with a few sessions stays below it. */
const IDLE_CORES = 0.1;
/** `learnIdle` accepts a CPU use as the idle level after this many similar samples in a row. */
const ALIKE_WINDOWS = 6;
/** How much those samples may differ, in cores. It is also the margin above the highest one. */
const ALIKE_CORES = 0.1;
const ABOVE_IDLE = 1.2;

export type Rest = {
  /** When the process became idle, as a time of `clockMs`. */
  readonly atMs: number;
  /** CPU seconds that it had used by then. */
  readonly cpuSeconds: number;
};

/** Yields the process's CPU use, in cores, for each consecutive sampling window. */
async function* windows(
  stat: ProcessStat,
  timeoutMs: number,
): AsyncGenerator<Rest & { readonly cores: number }, never> {
  const deadline = clockMs() + timeoutMs;
  let last = { atMs: clockMs(), cpuSeconds: stat.cpuSeconds() };
  for (;;) {
    await sleep(WINDOW_MS);
    const now = { atMs: clockMs(), cpuSeconds: stat.cpuSeconds() };
    const cores = ((now.cpuSeconds - last.cpuSeconds) * 1000) / (now.atMs - last.atMs);
    yield { ...now, cores };
    if (now.atMs > deadline) throw new Error(`still at work (${cores.toFixed(2)} cores)`);
    last = now;
  }
}

/**
 * Measures the process's idle CPU use, such as for heartbeats or a profiler, and sets `idleCores`
 * from it.
 */
export async function learnIdle(stat: ProcessStat, timeoutMs = 60_000): Promise<void> {
  let last: number[] = [];
  for await (const { cores } of windows(stat, timeoutMs)) {
    last = [...last, cores].slice(-ALIKE_WINDOWS);
    const most = Math.max(...last);
    if (last.length < ALIKE_WINDOWS || most - Math.min(...last) > ALIKE_CORES) continue;
    stat.idleCores = Math.max(IDLE_CORES, most * ABOVE_IDLE);
    return;
  }
}

/** Resolves once the process uses no more CPU than it does when idle. */
export async function untilAtRest(stat: ProcessStat, timeoutMs = 600_000): Promise<Rest> {
  let rest: Rest = { atMs: clockMs(), cpuSeconds: stat.cpuSeconds() };
  let quiet = 0;
  for await (const { cores, ...now } of windows(stat, timeoutMs)) {
    quiet = cores <= stat.idleCores ? quiet + 1 : 0;
    if (quiet === 0) rest = now;
    if (quiet === QUIET_WINDOWS) return rest;
  }
  return rest;
}
