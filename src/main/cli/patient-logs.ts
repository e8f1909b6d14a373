/** Lines of tasks' output as a manager sends them. Who follows them goes on when the manager does, or another leads. */
import { setTimeout as sleep } from 'node:timers/promises';
import { timestampOf } from '../../shared/model/time.ts';
import type {
  LogMessage,
  LogSelector,
  LogSubscriptionOptions,
} from '../../shared/wire/gen/logbroker.ts';
import { HeardLines } from '../logbroker/core/heard-lines.ts';
import type { RpcError } from '../../shared/rpc/errors.ts';
import type { Cluster } from '../../shared/client/cluster.ts';
import { isGone, Outage } from './outage.ts';

/** Between two attempts to reach a manager that is gone. */
const PAUSE_MS = 500;
/** A call that is held until somebody leads has failed by then; one that goes on was taken. */
const TAKEN_MS = 15_000;

export type LogRequest = {
  readonly selector: Partial<LogSelector>;
  readonly options: LogSubscriptionOptions;
};

export type PatientLogsOptions = {
  readonly nowMs: () => number;
  readonly signal: AbortSignal;
  /** What whoever reads should know. */
  readonly tell: (text: string) => void;
  /** Done before a line counts as heard: what fails because the manager is gone is done again. */
  readonly before: (message: LogMessage) => Promise<void>;
};

/** Each line once, whoever sends it. */
export class PatientLogs implements AsyncIterable<LogMessage> {
  readonly #logs: Cluster['logs'];
  readonly #request: LogRequest;
  readonly #parts: PatientLogsOptions;
  readonly #heard = new HeardLines();
  readonly #outage: Outage;
  /** What is still wanted. */
  #options: LogSubscriptionOptions;

  constructor(logs: Cluster['logs'], request: LogRequest, parts: PatientLogsOptions) {
    this.#logs = logs;
    this.#request = request;
    this.#parts = parts;
    this.#options = request.options;
    this.#outage = new Outage(parts.nowMs, {
      lasts: (why) =>
        parts.tell(`no manager sends logs (${why}); what is missed follows when one does`),
      givenUp: (why, seconds) => `no manager has sent logs for ${seconds} s: ${why}`,
    });
  }

  /** @throws CommandError when no manager has answered for a minute */
  async *[Symbol.asyncIterator](): AsyncGenerator<LogMessage, void> {
    const { nowMs, signal } = this.#parts;
    while (!signal.aborted) {
      const openedMs = nowMs();
      try {
        yield* this.#whileItSends();
        return;
      } catch (error) {
        if (signal.aborted) return;
        if (!this.#request.options.follow || !isGone(error)) throw error;
        this.#interrupted(error, openedMs);
      }
      await sleep(PAUSE_MS, undefined, { signal }).catch(() => undefined);
    }
  }

  async *#whileItSends(): AsyncGenerator<LogMessage, void> {
    const { nowMs, signal, before } = this.#parts;
    const request = { selector: this.#request.selector, options: this.#options };
    for await (const { messages } of this.#logs.SubscribeLogs(request, { signal })) {
      this.#outage.over();
      for (const message of messages) {
        await before(message);
        if (this.#heard.take(message, nowMs())) yield message;
      }
    }
  }

  #interrupted(error: RpcError, openedMs: number): void {
    const { options } = this.#request;
    if (this.#parts.nowMs() - openedMs > TAKEN_MS) {
      this.#outage.over();
      // All of the past that was asked for has come, be it nothing. What came since is wanted whole.
      if (options.tail !== 0) this.#options = { ...options, tail: 0, since: timestampOf(openedMs) };
    }
    this.#outage.goesOn(error);
    this.#heard.repeat();
    this.#options = this.#heard.rest(options) ?? this.#options;
  }
}
