/** Remembers for a minute that the log store has lost lines. */
import type { LogLoss } from '../../../shared/wire/gen/usage.ts';

/** Longer than the interval at which managers ask, and at which a full disk refuses a task's lines. */
const KEEP_MS = 60_000;

export class RecentLoss {
  current: LogLoss | undefined;
  #timer: NodeJS.Timeout | undefined;

  note({ serviceName, cause }: Omit<LogLoss, 'sinceMs'>): void {
    this.current = { serviceName, cause, sinceMs: this.current?.sinceMs ?? Date.now() };
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => (this.current = undefined), KEEP_MS).unref();
  }
}
