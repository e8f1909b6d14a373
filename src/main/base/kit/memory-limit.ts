/** A warning before this process runs out of memory. */
import { readFileSync } from 'node:fs';
import { memoryLimitBytes } from '../../../shared/host/memory-budget.ts';
import type { Log } from '../../log.ts';

const MIB = 1 << 20;
const PERIOD_MS = 5000;
/**
 * The executable's own pages need about 50 MiB. With less, the kernel keeps dropping and rereading them, so the
 * node stops responding without being killed. The warning is repeated once there was more room in between.
 */
const FREE_BYTES = { low: 64 * MIB, recovered: 96 * MIB } as const;

/** What the kernel cannot drop, unlike the pages of files. */
export function anonymousBytes(): number {
  const [, kib = '0'] = /^RssAnon:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8')) ?? [];
  return Number(kib) * 1024;
}

export class MemoryWatch implements Disposable {
  readonly #log: Pick<Log, 'error' | 'debug'>;
  readonly #limitBytes: number;
  readonly #measure: () => number;
  readonly #timer = setInterval(() => this.check(), PERIOD_MS).unref();
  #isReported = false;

  constructor(
    log: Pick<Log, 'error' | 'debug'>,
    limitBytes = memoryLimitBytes(),
    measure: () => number = anonymousBytes,
  ) {
    this.#log = log;
    this.#limitBytes = limitBytes;
    this.#measure = measure;
  }

  check(): void {
    let usedBytes: number;
    try {
      usedBytes = this.#measure();
    } catch (error) {
      // For example, no file descriptor is left, which has a message of its own.
      this.#log.debug({ error }, "cannot read this process's memory use");
      return;
    }
    const freeBytes = this.#limitBytes - usedBytes;
    if (freeBytes >= FREE_BYTES.recovered) this.#isReported = false;
    if (this.#isReported || freeBytes >= FREE_BYTES.low) return;
    this.#isReported = true;
    const [used, limit] = [usedBytes, this.#limitBytes].map((bytes) => Math.round(bytes / MIB));
    this.#log.error(
      { usedBytes, limitBytes: this.#limitBytes },
      `this node uses ${used} of ${limit} MiB of memory and may stop responding; raise its memory limit`,
    );
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }
}
