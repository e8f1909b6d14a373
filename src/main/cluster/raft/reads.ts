/**
 * Reads that wait until this member has applied their read index (raft thesis section 6.4).
 *
 * A request to the leader covers all reads that began before it was sent. One request is in flight
 * at a time, and reads that begin meanwhile share the next. If a request or response is lost, as
 * when the leader fails, it is retried with a new context.
 *
 * Retries back off, because the response may only be late. Each request makes the leader send up to
 * three messages, and a Docker manager sends a member one at a time. Frequent retries would fill
 * that queue faster than a slow member empties it.
 */

/** How many times longer than the first a wait for a response can get. */
const BACKOFF_MAX = 8;

/** The member stopped before the read could be answered. */
export class ReadsEnded extends Error {
  override readonly name = 'ReadsEnded';

  constructor() {
    super('this member has left the raft group');
  }
}

export type ReadsOptions = {
  /** Not called before the first request. */
  readonly raftId: () => bigint;
  /** The base of the request counter, which must differ between a member's runs. */
  readonly firstRequest: bigint;
  /** An unanswered request is first retried after this many ticks. */
  readonly retryTicks: number;
  /** Sends a request to the leader, if there is one. */
  readonly ask: (context: Uint8Array) => void;
};

type Waiter = {
  /** The first request that covers it. */
  readonly request: bigint;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
};

export class Reads {
  readonly #options: ReadsOptions;
  /** Reads without a read index yet, in request order. */
  readonly #waiting = new Set<Waiter>();
  /** The index that must be applied before each read proceeds. */
  readonly #granted = new Map<Waiter, number>();
  /** The number of the last request sent. */
  #request: bigint;
  /** Ticks since then; undefined once it was answered. */
  #unansweredTicks: number | undefined;
  /** Doubles with each retry, until a request is answered before the next is sent. */
  #backoff = 1;
  #ended = false;

  constructor(options: ReadsOptions) {
    this.#options = options;
    this.#request = options.firstRequest;
  }

  /** Whether {@link ask} would send a request. */
  get due(): boolean {
    return this.#waiting.size > 0 && this.#unansweredTicks === undefined;
  }

  /**
   * Resolves when everything committed before this call is applied.
   * @throws ReadsEnded; the signal's reason
   */
  wait(signal: AbortSignal): Promise<void> {
    if (this.#ended) return Promise.reject(new ReadsEnded());
    if (signal.aborted) return Promise.reject(signal.reason);
    return new Promise((resolve, reject) => {
      const giveUp = (): void => {
        this.#waiting.delete(waiter);
        this.#granted.delete(waiter);
        reject(signal.reason);
      };
      const waiter: Waiter = {
        request: this.#request + 1n,
        resolve: () => {
          signal.removeEventListener('abort', giveUp);
          resolve();
        },
        reject: (error) => {
          signal.removeEventListener('abort', giveUp);
          reject(error);
        },
      };
      signal.addEventListener('abort', giveUp, { once: true });
      this.#waiting.add(waiter);
    });
  }

  /** Sends a request for the waiting reads, unless one is in flight. */
  ask(): void {
    if (this.due) this.#askAgain();
  }

  /** Whether no read waits, and no request is unanswered. */
  get isEmpty(): boolean {
    return this.#waiting.size === 0 && this.#unansweredTicks === undefined;
  }

  tick(): void {
    if (this.#unansweredTicks === undefined) return;
    this.#unansweredTicks += 1;
    if (this.#unansweredTicks < this.#options.retryTicks * this.#backoff) return;
    this.#backoff = Math.min(2 * this.#backoff, BACKOFF_MAX);
    this.askAgain();
  }

  /** Retries the request in flight, which is lost or unknown to a new leader. */
  askAgain(): void {
    if (this.#unansweredTicks === undefined) return;
    if (this.#waiting.size > 0) this.#askAgain();
    else this.#unansweredTicks = undefined;
  }

  /** Handles a response: the reads that it covers proceed once `index` is applied. */
  grant(context: Uint8Array, index: number): void {
    const request = requestIn(context, this.#options.raftId());
    if (request === undefined || request > this.#request) return;
    for (const waiter of this.#waiting) {
      if (waiter.request > request) break;
      this.#waiting.delete(waiter);
      this.#granted.set(waiter, index);
    }
    if (request === this.#request) this.#backoff = 1;
    const isAnswered = request === this.#request || this.#waiting.size === 0;
    if (isAnswered) this.#unansweredTicks = undefined;
  }

  /** Resolves the reads whose index is at most `applied`. */
  applied(applied: number): void {
    for (const [waiter, index] of this.#granted) {
      if (index > applied) continue;
      this.#granted.delete(waiter);
      waiter.resolve();
    }
  }

  /** Rejects all current and future reads. */
  end(): void {
    this.#ended = true;
    const left = [...this.#waiting, ...this.#granted.keys()];
    this.#waiting.clear();
    this.#granted.clear();
    for (const { reject } of left) reject(new ReadsEnded());
  }

  #askAgain(): void {
    this.#request += 1n;
    this.#unansweredTicks = 0;
    this.#options.ask(contextOf(this.#options.raftId(), this.#request));
  }
}

/** Contexts must be unique across members, because the leader identifies requests by them. */
function contextOf(raftId: bigint, request: bigint): Uint8Array {
  const context = Buffer.alloc(16);
  context.writeBigUInt64BE(raftId, 0);
  context.writeBigUInt64BE(request, 8);
  return context;
}

/** The request number; undefined if the context is another member's. */
function requestIn(context: Uint8Array, raftId: bigint): bigint | undefined {
  const { buffer, byteOffset, length } = context;
  if (length !== 16) return undefined;
  const bytes = new DataView(buffer, byteOffset, length);
  return bytes.getBigUint64(0) === raftId ? bytes.getBigUint64(8) : undefined;
}
