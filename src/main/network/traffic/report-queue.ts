/** What a traffic process has to report, within fixed limits while the daemon is away or does not read (TRF3). */
import { RequestBacklog } from '../../../shared/lanes/request-batches.ts';
import type { Log } from '../../log.ts';
import type { LogLine } from './protocol.ts';
import type { Report } from './traffic.ts';

export const EVENTS_MAX = 500;

function logLine(level: keyof Log, fields: object, text: string): LogLine {
  const entries = Object.entries(fields).map(
    ([name, value]: [string, unknown]) =>
      [name, value instanceof Error ? value.stack : value] as const,
  );
  return { t: 'log', level, text, fields: new Map(entries) };
}

export class ReportQueue {
  /** Its lines go to the daemon log. */
  readonly log: Log = {
    debug: (fields, text) => this.#addEvent(logLine('debug', fields, text)),
    info: (fields, text) => this.#addEvent(logLine('info', fields, text)),
    warn: (fields, text) => this.#addEvent(logLine('warn', fields, text)),
    error: (fields, text) => this.#addEvent(logLine('error', fields, text)),
  };
  readonly #send: (message: Report | LogLine) => boolean;
  readonly #requests = new RequestBacklog((message) => this.#send({ t: 'fromEdge', message }));
  /** The reports that replace the previous one of their kind. */
  readonly #latest = new Map<string, { readonly report: Report; isSent: boolean }>();
  readonly #events = new Set<Report | LogLine>();
  #lost = 0;

  /** `send` returns false if it has not taken the message. */
  constructor(send: (message: Report | LogLine) => boolean) {
    this.#send = send;
  }

  add(report: Report): void {
    const { message } = report;
    if (message.t === 'requests') this.#requests.add(message);
    else if (message.t === 'shed') this.#addEvent(report);
    else this.#latest.set(message.t, { report, isSent: this.#send(report) });
  }

  /** Call for each new daemon. */
  replay(): void {
    for (const entry of this.#latest.values()) entry.isSent = false;
    this.flush();
  }

  flush(): void {
    for (const entry of this.#latest.values()) entry.isSent ||= this.#send(entry.report);
    for (const event of this.#events) {
      if (!this.#send(event)) return;
      this.#events.delete(event);
    }
    const text = 'the traffic process dropped log lines while the daemon was away';
    if (this.#lost > 0 && this.#send(logLine('warn', { lost: this.#lost }, text))) this.#lost = 0;
  }

  #addEvent(event: Report | LogLine): void {
    if (this.#events.size < EVENTS_MAX) this.#events.add(event);
    else this.#lost += 1;
    this.flush();
  }
}
