/** Tells an operator that the process is about to have no file descriptor left: Node says nothing then. */
import { readdirSync } from 'node:fs';
import type { Log } from '../../log.ts';
import { descriptorLimit } from '../../../shared/host/descriptor-limit.ts';

const PERIOD_MS = 10_000;
/** It is told above the first share of the limit, and again once there were fewer than the second. */
const SHARES = { reported: 0.9, over: 0.7 } as const;

export class DescriptorWatch implements Disposable {
  readonly #log: Pick<Log, 'error'>;
  readonly #limit: number;
  readonly #timer: NodeJS.Timeout;
  #isReported = false;

  constructor(log: Pick<Log, 'error'>, limit: number = descriptorLimit()) {
    this.#log = log;
    this.#limit = limit;
    this.#timer = setInterval(() => this.check(), PERIOD_MS);
    this.#timer.unref();
  }

  check(): void {
    const open = this.#count();
    if (open < this.#limit * SHARES.over) this.#isReported = false;
    if (this.#isReported || open < this.#limit * SHARES.reported) return;
    this.#isReported = true;
    this.#log.error(
      { open, limit: this.#limit },
      `${open} of ${this.#limit} file descriptors are in use: connections will be refused; raise ulimit -n`,
    );
  }

  #count(): number {
    try {
      return readdirSync('/proc/self/fd').length;
    } catch {
      return this.#limit; // to look takes a descriptor too
    }
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }
}
