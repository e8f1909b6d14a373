/** Streams task logs. With `follow`, reconnects after a manager restart or a leader change and repeats no line. */
import { timestampOf } from '../../model/time.ts';
import type { LogMessage, LogSelector, LogSubscriptionOptions } from '../../wire/gen/logbroker.ts';
import { ReceivedLines } from '../../model/monitoring/received-lines.ts';
import type { RpcError } from '../../rpc/errors.ts';
import type { Clock, Cluster } from '../cluster.ts';
import { isGone, Outage } from '../outage.ts';

/** Between two attempts to reach a manager that is gone. */
const PAUSE_MS = 500;
/** A call that is held until somebody leads has failed by then; one that goes on was taken. */
const TAKEN_MS = 15_000;

export type LogRequest = {
  readonly selector: Partial<LogSelector>;
  readonly options: LogSubscriptionOptions;
};

export type LogReaderOptions = {
  readonly signal: AbortSignal;
  /** Called when no manager has sent logs for some seconds. */
  readonly onOutage: (text: string) => void;
  /** Runs before a task's consecutive lines are delivered. If it fails because the manager is gone, they are read again. */
  readonly before: (message: LogMessage) => Promise<void>;
};

/** Delivers each line once, whichever manager sends it. */
export class LogReader implements AsyncIterable<LogMessage> {
  readonly #logs: Cluster['logs'];
  readonly #clock: Clock;
  readonly #request: LogRequest;
  readonly #parts: LogReaderOptions;
  readonly #received = new ReceivedLines();
  readonly #outage: Outage;
  /** What is still wanted. */
  #options: LogSubscriptionOptions;

  constructor(
    { logs, clock }: Pick<Cluster, 'logs' | 'clock'>,
    request: LogRequest,
    parts: LogReaderOptions,
  ) {
    this.#logs = logs;
    this.#clock = clock;
    this.#request = request;
    this.#parts = parts;
    this.#options = request.options;
    this.#outage = new Outage(clock.nowMs, {
      lasts: (why) =>
        parts.onOutage(
          `cannot read logs from a manager (${why}); reconnecting, and missed lines will follow`,
        ),
      givenUp: (why, seconds) =>
        `cannot read logs: no manager has responded for ${seconds} s: ${why}`,
    });
  }

  /** @throws ClientError when no manager has answered for a minute */
  async *[Symbol.asyncIterator](): AsyncGenerator<LogMessage, void> {
    for await (const messages of this.batches()) yield* messages;
  }

  /** The same lines, grouped as they have arrived, which is faster for long logs. No batch is empty. */
  async *batches(): AsyncGenerator<readonly LogMessage[], void> {
    const { signal } = this.#parts;
    while (!signal.aborted) {
      const openedMs = this.#clock.nowMs();
      try {
        yield* this.#subscribe();
        return;
      } catch (error) {
        if (signal.aborted) return;
        if (!this.#request.options.follow || !isGone(error)) throw error;
        this.#interrupted(error, openedMs);
      }
      await this.#clock.sleep(PAUSE_MS, signal).catch(() => undefined);
    }
  }

  async *#subscribe(): AsyncGenerator<readonly LogMessage[], void> {
    const { signal, before } = this.#parts;
    const request = { selector: this.#request.selector, options: this.#options };
    for await (const { messages } of this.#logs.SubscribeLogs(request, { signal })) {
      this.#outage.over();
      // For all of them first: if one fails, none may count as received.
      for (const [at, message] of messages.entries())
        if (message.context.taskId !== messages[at - 1]?.context.taskId) await before(message);
      const nowMs = this.#clock.nowMs();
      const fresh = messages.filter((message) => this.#received.take(message, nowMs));
      if (fresh.length > 0) yield fresh;
    }
  }

  #interrupted(error: RpcError, openedMs: number): void {
    const { options } = this.#request;
    if (this.#clock.nowMs() - openedMs > TAKEN_MS) {
      this.#outage.over();
      // All of the past that was asked for has come, be it nothing. What came since is wanted whole.
      if (options.tail !== 0) this.#options = { ...options, tail: 0, since: timestampOf(openedMs) };
    }
    this.#outage.goesOn(error);
    this.#received.repeat();
    this.#options = this.#received.rest(options) ?? this.#options;
  }
}
