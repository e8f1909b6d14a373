/** What a node's threads have closed for lack of memory, for its log, its metrics and `skein problems` (EDG21). */
import type { ShedMessage } from '../../../shared/lanes/edge.ts';
import type { Log } from '../../log.ts';

/** An overload is over after this long without a closed connection. */
const QUIET_MS = 60_000;

const CLIENTS = { proxy: 'the HTTP proxy', ports: 'published ports and other nodes' } as const;

export class Overload {
  /** Since the node started. */
  readonly counts = { proxy: 0, ports: 0 };
  /** Empty unless the node is overloaded. */
  reason = '';
  readonly #log: Pick<Log, 'warn'>;
  readonly #onChange: () => void;
  #timer: NodeJS.Timeout | undefined;
  #describedMs = -Infinity;

  constructor(log: Pick<Log, 'warn'>, onChange: () => void) {
    this.#log = log;
    this.#onChange = onChange;
  }

  add(listener: keyof typeof CLIENTS, { count, caller, budgetBytes }: ShedMessage): void {
    this.counts[listener] += count;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#set(''), QUIET_MS).unref();
    if (this.reason !== '' && performance.now() - this.#describedMs < QUIET_MS) return;
    this.#describedMs = performance.now();
    const mib = Math.round(budgetBytes / 2 ** 20);
    this.#set(
      `clients of ${CLIENTS[listener]} need more than their ${mib} MiB of memory, so connections are being closed, most of them from ${caller}`,
    );
    this.#log.warn({ closed: this.counts[listener] }, this.reason);
  }

  #set(reason: string): void {
    this.reason = reason;
    this.#onChange();
  }
}
