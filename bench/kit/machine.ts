/**
 * Measures the background load during a benchmark: the CPU time of all processes, from /proc/stat,
 * minus our own. Without that file (not on Linux), it is unknown.
 */
import { spawnSync } from 'node:child_process';
import { availableParallelism, cpus } from 'node:os';
import { readFileSync } from 'node:fs';

/** The unit of the CPU times in /proc/stat. */
const TICK_MS = 10;

export type Watch = {
  /** Cores that other processes used, on average, since the watch was started; NaN if unknown. */
  readonly othersCores: () => number;
};

/** Shorter intervals give no result, because the kernel's CPU accounting is too coarse. */
const WINDOW_MIN_MS = 50;

export function watchMachine(): Watch {
  const startMs = performance.now();
  const before = busyMs();
  const own = process.cpuUsage();
  return {
    othersCores: () => {
      const wallMs = performance.now() - startMs;
      if (wallMs < WINDOW_MIN_MS) return Number.NaN;
      const used = process.cpuUsage(own);
      const othersMs = busyMs() - before - (used.user + used.system) / 1000;
      return Math.max(0, othersMs / wallMs);
    },
  };
}

/** The CPU time that the whole host has used since it booted, including steal time. */
function busyMs(): number {
  let text: string;
  try {
    text = readFileSync('/proc/stat', 'utf8');
  } catch {
    return Number.NaN;
  }
  const [, user = 0, nice = 0, system = 0, , , irq = 0, softirq = 0, steal = 0] = text
    .slice(0, text.indexOf('\n'))
    .split(/\s+/)
    .map(Number);
  return (user + nice + system + irq + softirq + steal) * TICK_MS;
}

/** Describes the host for a report: the Node version, the CPU model and the number of cores. */
export function machine(): { readonly node: string; readonly cpu: string; readonly cores: number } {
  const cpu = cpus()[0]?.model.trim() ?? 'unknown';
  return { node: process.version, cpu, cores: availableParallelism() };
}

/**
 * The commit of this checkout, with `-dirty` if there are uncommitted changes; null outside a
 * checkout.
 */
export function commit(): string | null {
  const cwd = import.meta.dirname;
  const args = ['describe', '--always', '--dirty', '--exclude=*'];
  const { status, stdout } = spawnSync('git', args, { cwd, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : null;
}
