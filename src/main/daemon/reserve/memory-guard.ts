/**
 * Starts the kernel's OOM killer when the host thrashes (OOM7). By itself, the kernel waits for as long as it can still
 * drop and reread program code, and no service answers meanwhile. Because the kernel makes the kill, it obeys
 * `oom_score_adj`, and Docker and the node report it like any other.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Log } from '../../log.ts';

const KIB = 1024;
/** A host that thrashes still counts the protected page cache and some of the kernel's own as available. */
const SHORT = { bytes: 96 << 20, share: 0.01 } as const;
/**
 * Waiting for memory during a part of the time is tolerated forever. Any more adds up, and less pays it back, so
 * that a program can start on a full host.
 */
const STALL = { toleratedShare: 0.25, excessMaxMs: 2000 } as const;
/** A late check, as after a pause of the virtual machine, must not decide alone. */
const INTERVAL_MAX_MS = 2000;
/** The victim's memory is freed, and the others read their code again. */
const RECOVERY_MS = 10_000;

type Sample = {
  readonly atMs: number;
  readonly stalledMs: number;
  /** Does not rise for a task that thrashes at its own limit. */
  readonly hostScans: number;
  /** Does not rise for a copy that only streams through the page cache. */
  readonly majorFaults: number;
};

/** The last number on the line with that name; 0 without one. */
const field = (text: string, name: string): number =>
  Number(new RegExp(`^${name}\\b.*?(\\d+)(?: kB)?$`, 'm').exec(text)?.[1] ?? 0);

export class MemoryGuard {
  readonly #log: Pick<Log, 'error'>;
  readonly #proc: string;
  #last: Sample | undefined;
  #excessMs = 0;
  #killedAtMs = -Infinity;

  constructor(log: Pick<Log, 'error'>, proc: string) {
    this.#log = log;
    this.#proc = proc;
  }

  /** Call every second. Synchronous, because the thread pool may be waiting for the disk. */
  check(nowMs: number): void {
    const last = this.#last;
    const isWatched = nowMs - this.#killedAtMs >= RECOVERY_MS && this.#isShort();
    const sample = (this.#last = isWatched ? this.#sample(nowMs) : undefined);
    this.#excessMs = last && sample ? Math.max(0, this.#excessMs + excessMs(last, sample)) : 0;
    if (this.#excessMs < STALL.excessMaxMs) return;
    this.#killedAtMs = nowMs;
    writeFileSync(join(this.#proc, 'sysrq-trigger'), 'f');
    this.#log.error({}, "this host is out of memory; started the kernel's OOM killer");
  }

  #isShort(): boolean {
    const text = this.#read('meminfo');
    const bytes = (name: string): number => field(text, name) * KIB;
    const availableBytes = bytes('MemAvailable') + bytes('SwapFree') + this.#zfsCacheBytes();
    return availableBytes < SHORT.bytes + SHORT.share * bytes('MemTotal');
  }

  /** ZFS gives this back on demand, but the kernel counts it as used. */
  #zfsCacheBytes(): number {
    const file = 'spl/kstat/zfs/arcstats';
    const text = existsSync(join(this.#proc, file)) ? this.#read(file) : '';
    return Math.max(0, field(text, 'size') - field(text, 'c_min'));
  }

  #sample(atMs: number): Sample {
    const counters = this.#read('vmstat');
    return {
      atMs,
      stalledMs: field(this.#read('pressure/memory'), 'some') / 1000,
      hostScans: field(counters, 'pgscan_kswapd') + field(counters, 'pgscan_direct'),
      majorFaults: field(counters, 'pgmajfault'),
    };
  }

  #read(file: string): string {
    return readFileSync(join(this.#proc, file), 'utf8');
  }
}

function excessMs(before: Sample, after: Sample): number {
  const intervalMs = after.atMs - before.atMs;
  const isThrashing = after.hostScans > before.hostScans && after.majorFaults > before.majorFaults;
  const share = isThrashing ? Math.min(1, (after.stalledMs - before.stalledMs) / intervalMs) : 0;
  return (share - STALL.toleratedShare) * Math.min(intervalMs, INTERVAL_MAX_MS);
}
