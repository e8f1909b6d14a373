/** Logs a state when it changes, so that a retry loop does not repeat itself. */
import type { Log } from '../../../log.ts';

export class StatusLog {
  readonly #log: Log;
  #last = '';

  constructor(log: Log) {
    this.#log = log;
  }

  report(
    level: 'info' | 'warn',
    text: string,
    fields: Readonly<Record<string, unknown>> = {},
  ): void {
    if (text !== this.#last) this.#log[level](fields, text);
    this.#last = text;
  }
}
