/** One stream of the history: the past from the logs, then what is recorded. */
import { setTimeout as sleep } from 'node:timers/promises';
import { millisOf } from '../../../../shared/model/time.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import type {
  HistoryEvent,
  ReadHistoryRequest,
  ReadHistoryResponse,
} from '../../../../shared/wire/gen/events.ts';
import { WakeFlag } from '../../../base/kit/wake-flag.ts';
import { Attribution, merged } from './attribution.ts';

type Batches = AsyncIterable<readonly HistoryEvent[]>;

const EVENTS_PER_MESSAGE = 500;
const UNREAD_MAX = 20_000;

/** A new change waits this long for the record of its call, which is made when the call has been answered. */
const HOLD_MS = 300;

export type Output = {
  readonly signal: AbortSignal;
  readonly write: (response: ReadHistoryResponse) => Promise<void>;
};

export class HistoryReader {
  readonly #request: ReadHistoryRequest;
  readonly #output: Output;
  readonly #woken = new WakeFlag();
  readonly #attribution = new Attribution();
  readonly #warnings: string[] = [];
  #changes: HistoryEvent[] = [];
  #requests: HistoryEvent[] = [];
  #isLive = false;
  #failure: Error | undefined;

  constructor(request: ReadHistoryRequest, output: Output) {
    this.#request = request;
    this.#output = output;
  }

  get sinceMs(): number {
    return millisOf(this.#request.since);
  }

  /** Changes that are recorded from now on. */
  addChanges(events: readonly HistoryEvent[]): void {
    if (this.#request.follow) this.#add(this.#changes, this.#wanted(events));
  }

  /** Calls, past or new. */
  addRequests(events: readonly HistoryEvent[]): void {
    const wanted = this.#wanted(events);
    this.#add(this.#requests, wanted);
    if (this.#failure === undefined) for (const request of wanted) this.#attribution.add(request);
  }

  warn(text: string): void {
    this.#warnings.push(text);
    this.#woken.set();
  }

  fail(error: Error): void {
    this.#failure ??= error;
    this.#woken.fail(error);
  }

  /** Sends the past, with the calls that have been added so far. */
  async sendPast(changes: Batches): Promise<void> {
    // A call whose change was committed after the stream began belongs with that change.
    this.#changes = this.#changes.map((change) => this.#attribution.attribute(change));
    const requests = this.#requests.splice(0);
    this.#isLive = true;
    for await (const events of merged(this.#filtered(changes), requests, this.#attribution)) {
      await this.#send(events);
    }
    await this.#output.write({ events: [], endOfPast: true, warnings: this.#warnings.splice(0) });
  }

  /** Never resolves. @param isHolding whether to wait for the calls of changes */
  async follow(isHolding: boolean): Promise<never> {
    const { signal } = this.#output;
    for (;;) {
      await this.#woken.next(signal);
      const changes = this.#changes.splice(0);
      const requests = this.#requests.splice(0);
      if (isHolding) await sleep(HOLD_MS, undefined, { signal });
      // A call may also be recorded before this manager applies its change.
      this.#changes = this.#changes.map((change) => this.#attribution.attribute(change));
      const events = changes.map((change) => this.#attribution.attribute(change));
      await this.#send([...events, ...requests.filter((each) => this.#attribution.take(each))]);
    }
  }

  #add(queue: HistoryEvent[], events: readonly HistoryEvent[]): void {
    if (events.length === 0 || this.#failure !== undefined) return;
    queue.push(...events);
    this.#woken.set();
    if (queue.length <= UNREAD_MAX || (!this.#isLive && queue === this.#requests)) return;
    const text = `cannot send events: the reader is more than ${UNREAD_MAX} events behind`;
    this.fail(new RpcError(Code.OUT_OF_RANGE, text));
  }

  #wanted(events: readonly HistoryEvent[]): readonly HistoryEvent[] {
    const { service, stack } = this.#request;
    const { sinceMs } = this;
    return events.filter((event) => {
      if (millisOf(event.time) < sinceMs) return false;
      const isOfService =
        service === '' || service === event.service || service === event.serviceId;
      return event.kind === 'gap' || (isOfService && (stack === '' || stack === event.stack));
    });
  }

  async *#filtered(batches: Batches): Batches {
    for await (const batch of batches) {
      this.#output.signal.throwIfAborted();
      yield this.#wanted(batch);
    }
  }

  async #send(events: readonly HistoryEvent[]): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    for (let at = 0; at < events.length || this.#warnings.length > 0; at += EVENTS_PER_MESSAGE) {
      await this.#output.write({
        events: events.slice(at, at + EVENTS_PER_MESSAGE),
        endOfPast: false,
        warnings: this.#warnings.splice(0),
      });
    }
  }
}
