/**
 * One log subscription, merged from the controller threads. It yields encoded `PublishLogsMessage`s.
 * Consuming one gives its thread
 * credit for more, so a slow consumer slows only its own readers.
 */
import { millisOf, timestampOf } from '../../../shared/model/time.ts';
import {
  PublishLogsMessage,
  type SubscriptionMessage,
} from '../../../shared/wire/gen/logbroker.ts';

export type TaskLogsOptions = {
  readonly message: SubscriptionMessage;
  readonly threads: number;
  /** Allows a thread to send this many more bytes. */
  readonly credit: (index: number, bytes: number) => void;
  /** Called once, when the subscription ends. */
  readonly over: () => void;
};

export class TaskLogs implements AsyncIterable<Uint8Array> {
  readonly #options: TaskLogsOptions;
  /** Threads that are still reading. */
  readonly #open: Set<number>;
  readonly #errors: string[] = [];
  /** The newest batch of each thread. */
  readonly #newest = new Map<number, Uint8Array>();
  readonly #queue: { readonly index: number; readonly bytes: Uint8Array }[] = [];
  #wake: (() => void) | undefined;
  #closed = false;

  constructor(options: TaskLogsOptions) {
    this.#options = options;
    this.#open = new Set(Array.from({ length: options.threads }, (_, index) => index));
  }

  /** Why some logs could not be read; complete when the iteration is over. */
  get errors(): readonly string[] {
    return this.#errors;
  }

  /** Ends the subscription; an iteration ends after what has arrived. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#open.clear();
    this.#wake?.();
    this.#options.over();
  }

  async *[Symbol.asyncIterator](): AsyncIterator<Uint8Array> {
    try {
      for (;;) {
        for (const { index, bytes } of this.#queue.splice(0)) {
          yield bytes;
          this.#options.credit(index, bytes.length);
        }
        if (this.#queue.length > 0) continue;
        if (this.#open.size === 0) return;
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    } finally {
      this.close();
    }
  }

  /** Queues a batch from a thread. */
  take(index: number, bytes: Uint8Array): void {
    this.#queue.push({ index, bytes });
    this.#newest.set(index, bytes);
    this.#wake?.();
  }

  threadEnded(index: number, errors: readonly string[]): void {
    this.#errors.push(...errors);
    this.#open.delete(index);
    this.#wake?.();
  }

  /** Called when a thread dies. Ends its part of a subscription that does not follow. */
  threadLost(index: number): void {
    if (this.#options.message.options?.follow !== true && this.#open.has(index)) {
      this.threadEnded(index, ['a controller thread crashed while reading logs']);
    }
  }

  /**
   * The subscription for a replacement thread, resuming after the last record. Lines from the same
   * millisecond may be lost, but none is duplicated.
   */
  resumed(index: number): SubscriptionMessage | undefined {
    const { message } = this.#options;
    if (message.options?.follow !== true || !this.#open.has(index)) return undefined;
    const newest = this.#newest.get(index);
    if (newest === undefined) return message;
    const last = PublishLogsMessage.decode(newest).messages.at(-1);
    const since = timestampOf(millisOf(last?.timestamp) + 1);
    return { ...message, options: { ...message.options, since, tail: 0 } };
  }
}
