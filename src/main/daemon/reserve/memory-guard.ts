/**
 * Starts the kernel's OOM killer before the host stalls (OOM7, OOM9). By itself, the kernel waits for as long as it can still
 * drop and reread program code, and no service answers meanwhile. Because the kernel makes the kill, it obeys
 * `oom_score_adj`, and Docker and the node report it like any other.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { codeOf } from '../../../shared/kit/why.ts';
import type { Log } from '../../log.ts';

const KIB = 1024;
/** A host that thrashes still counts the protected page cache and some of the kernel's own as available. */
const SHORT = { bytes: 96 << 20, share: 0.01 } as const;
/**
 * Below both, the code of Docker and the tasks no longer fits. Waiting for the thrashing would be too late, because it
 * can block this thread too. A starting program may borrow the reserve for a moment.
 */
const RESERVE = { availableBytes: 32 << 20, cacheBytes: 64 << 20, borrowedMaxMs: 3000 } as const;
/**
 * A host is stalled while all its busy processes wait for memory. A part of the time is tolerated forever. Any more
 * adds up, and less pays it back, so that a full host can start a program or read a large file.
 */
const STALL = { toleratedShare: 0.4, excessMaxMs: 5000 } as const;
/** A late check, as after a pause of the virtual machine, must not decide alone. */
const INTERVAL_MAX_MS = 2000;
/** The victim's memory is freed, and the others read their code again. */
const RECOVERY_MS = 10_000;
/** Not `pgscan_direct`: newer kernels also count a cgroup's reclaim at its own limit there. */
const HOST_SCANS = ['pgscan_kswapd', 'allocstall_dma32', 'allocstall_normal', 'allocstall_movable'];

type Sample = {
  readonly atMs: number;
  readonly isInReserve: boolean;
  readonly kills: number;
  readonly stalledMs: number;
  /** Does not rise for a task that thrashes at its own limit. */
  readonly hostScans: number;
  /** Does not rise for a copy that only streams through the page cache. */
  readonly majorFaults: number;
};

/** The last number on the line with that name; 0 without one. */
const field = (text: string, name: string): number =>
  Number(new RegExp(`^${RegExp.escape(name)}[: ].*?(\\d+)(?: kB)?$`, 'm').exec(text)?.[1] ?? 0);

export class MemoryGuard {
  readonly #log: Pick<Log, 'error'>;
  readonly #proc: string;
  #last: Sample | undefined;
  #excessMs = 0;
  #borrowedMs = 0;
  #killedAtMs = -Infinity;

  constructor(log: Pick<Log, 'error'>, proc: string) {
    this.#log = log;
    this.#proc = proc;
  }

  /** Synchronous, because the thread pool may be waiting for the disk. */
  check(nowMs: number): void {
    const last = this.#last;
    const isRecovering = nowMs - this.#killedAtMs < RECOVERY_MS;
    const sample = (this.#last = isRecovering ? undefined : this.#sample(nowMs));
    // While the kernel's own victim exits, it would choose a second one.
    if (last === undefined || sample === undefined || sample.kills !== last.kills) {
      this.#excessMs = this.#borrowedMs = 0;
      return;
    }
    this.#excessMs = Math.max(0, this.#excessMs + excessMs(last, sample));
    const stepMs = Math.min(sample.atMs - last.atMs, INTERVAL_MAX_MS);
    const borrowedMs = this.#borrowedMs + (sample.isInReserve ? stepMs : -stepMs);
    this.#borrowedMs = Math.max(0, Math.min(borrowedMs, RESERVE.borrowedMaxMs));
    const takesReserve = borrowedMs >= RESERVE.borrowedMaxMs && sample.hostScans > last.hostScans;
    if (!takesReserve && this.#excessMs < STALL.excessMaxMs) return;
    this.#killedAtMs = nowMs;
    writeFileSync(join(this.#proc, 'sysrq-trigger'), 'f');
    const cause = takesReserve ? 'the reserve is in use' : 'all processes wait for memory';
    this.#log.error({ cause }, "this host is out of memory; started the kernel's OOM killer");
  }

  /** ZFS gives this back on demand, but the kernel counts it as used. */
  #zfsCacheBytes(): number {
    const text = this.#readOptional('spl/kstat/zfs/arcstats');
    return Math.max(0, field(text, 'size') - field(text, 'c_min'));
  }

  /** Undefined unless the host is short of memory. */
  #sample(atMs: number): Sample | undefined {
    const text = this.#read('meminfo');
    const bytes = (name: string): number => field(text, name) * KIB;
    const availableBytes = bytes('MemAvailable') + bytes('SwapFree') + this.#zfsCacheBytes();
    if (availableBytes >= SHORT.bytes + SHORT.share * bytes('MemTotal')) return undefined;
    const cacheBytes = bytes('Active(file)') + bytes('Inactive(file)');
    const counters = this.#read('vmstat');
    return {
      atMs,
      isInReserve: availableBytes < RESERVE.availableBytes && cacheBytes < RESERVE.cacheBytes,
      kills: field(counters, 'oom_kill'),
      stalledMs: field(this.#readOptional('pressure/memory'), 'full') / 1000,
      hostScans: HOST_SCANS.reduce((sum, name) => sum + field(counters, name), 0),
      majorFaults: field(counters, 'pgmajfault'),
    };
  }

  /** Empty if the kernel lacks the feature, or has it turned off. */
  #readOptional(file: string): string {
    try {
      return this.#read(file);
    } catch (error) {
      if (codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTSUP') return '';
      throw error;
    }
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
