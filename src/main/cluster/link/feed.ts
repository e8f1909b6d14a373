/**
 * Feeds: the leader streams the desired state to a node, and the node reports its actual state (FEED1 to FEED6).
 * The leader keeps streams and reports in memory only, so both start again under each leader.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../../shared/kit/backoff.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { Code, hasCode, RpcError } from '../../../shared/rpc/errors.ts';
import type { Encoded } from '../../../shared/rpc/service.ts';
import { realEnv } from '../../env.ts';
import { WakeFlag } from '../../base/kit/wake-flag.ts';
import type { Log } from '../../log.ts';
import type { Sink } from '../rpc/service.ts';

const RETRY = { firstMs: 250, maxMs: 5000 } as const;
const REPORT_TIMEOUT_MS = 10_000;
/** The part of its usual time for which a feed gathers after an urgent wake. */
const URGENT_SHARE = 0.2;
/** The key that wakes every stream. */
const ALL = Symbol('all streams');

export const notLeader = (): RpcError =>
  new RpcError(Code.UNAVAILABLE, 'this manager is not the leader');

/** One node's stream, on the leader. */
export type FeedStream<Message> = {
  /** Identifies the stream, usually by its node's ID. A new stream with the same key replaces it. */
  readonly key?: unknown;
  /** The messages that the node lacks, which then count as sent. Called at the start and after each wake. */
  readonly next: () => readonly (Message | Encoded)[];
  readonly onOpen?: () => void;
  /** Not called if the stream was replaced or the term has ended. */
  readonly onClose?: () => void;
};

/** The leader's end of a feed: the open streams of one RPC. */
export class Feed<Message, Stream extends FeedStream<Message> = FeedStream<Message>> {
  readonly #open = new Map<unknown, { readonly stream: Stream; readonly flag: WakeFlag }>();
  readonly #gatherMs: ((streams: number) => number) | undefined;
  #term: { readonly unwatch: (() => void) | undefined } | undefined;
  /** The streams that are woken when the timer fires. They run together, so they can share an encoded message. */
  #gathering: { readonly timer: NodeJS.Timeout; readonly keys: Set<unknown> } | undefined;
  #urgentWake: NodeJS.Timeout | undefined;
  #delayedWake: NodeJS.Timeout | undefined;

  /** `gatherMs` is how long the feed collects further changes after a wake. */
  constructor(gatherMs?: (streams: number) => number) {
    this.#gatherMs = gatherMs;
  }

  /** Begins a term. `stop` calls `unwatch`. */
  start(unwatch?: () => void): void {
    this.#term = { unwatch };
  }

  stop(): void {
    this.#term?.unwatch?.();
    this.#term = undefined;
    this.#cancelDelayedWake();
    for (const { flag } of this.#open.values()) flag.fail(notLeader());
    this.#open.clear();
    this.#endGathering();
  }

  requireLeader(): void {
    if (this.#term === undefined) throw notLeader();
  }

  get(key: unknown): Stream | undefined {
    return this.#open.get(key)?.stream;
  }

  get size(): number {
    return this.#open.size;
  }

  streams(): Stream[] {
    return Array.from(this.#open.values(), ({ stream }) => stream);
  }

  wake(key: unknown): void {
    if (this.#open.has(key)) this.#gather(key);
  }

  /** For a change that a caller waits for: ends the gathering sooner. */
  wakeUrgently(key: unknown): void {
    this.wake(key);
    if (this.#gatherMs === undefined || this.#gathering === undefined) return;
    const delayMs = URGENT_SHARE * this.#gatherMs(this.#open.size);
    this.#urgentWake ??= setTimeout(() => this.#endGathering(), delayMs);
  }

  wakeAll(): void {
    if (this.#open.size > 0) this.#gather(ALL);
  }

  /** For a change that can wait. An earlier wake of all streams takes it along. */
  wakeAllWithin(delayMs: number): void {
    this.#delayedWake ??= setTimeout(() => this.#release(new Set([ALL])), delayMs);
  }

  end(key: unknown, error: RpcError): void {
    this.#open.get(key)?.flag.fail(error);
  }

  /** Handles one call. It ends only by rejecting. */
  async serve(sink: Sink<Message>, stream: Stream): Promise<void> {
    this.requireLeader();
    const { key = stream } = stream;
    const { signal } = sink;
    const flag = new WakeFlag();
    const isCurrent = (): boolean => this.#open.get(key)?.flag === flag;
    this.#open
      .get(key)
      ?.flag.fail(new RpcError(Code.ABORTED, 'the node has opened another stream'));
    this.#open.set(key, { stream, flag });
    try {
      stream.onOpen?.();
      for (;;) {
        // A stream that was ended just after its wake must not read the state of a later term.
        for (const message of isCurrent() ? stream.next() : []) await sink.write(message);
        await flag.next(signal);
      }
    } finally {
      if (isCurrent()) {
        this.#open.delete(key);
        stream.onClose?.();
      }
    }
  }

  #gather(key: unknown): void {
    if (this.#gatherMs === undefined) return this.#release(new Set([key]));
    this.#gathering ??= {
      keys: new Set(),
      timer: setTimeout(() => this.#endGathering(), this.#gatherMs(this.#open.size)),
    };
    this.#gathering.keys.add(key);
  }

  #endGathering(): void {
    if (this.#gathering === undefined) return;
    const { keys, timer } = this.#gathering;
    clearTimeout(timer);
    clearTimeout(this.#urgentWake);
    this.#gathering = this.#urgentWake = undefined;
    this.#release(keys);
  }

  #cancelDelayedWake(): void {
    clearTimeout(this.#delayedWake);
    this.#delayedWake = undefined;
  }

  #release(keys: ReadonlySet<unknown>): void {
    if (keys.has(ALL)) this.#cancelDelayedWake();
    for (const key of keys.has(ALL) ? this.#open.keys() : keys) this.#open.get(key)?.flag.set();
  }
}

/** The lifetime of a node's work on a feed: a session, or one stream within it. */
export type FeedScope = { readonly signal: AbortSignal; readonly log: Log };

/** The delay after `retries` earlier retries (FEED4). */
export function retryDelayMs(retries: number): number {
  const halfMs = backoffMs(RETRY, retries) / 2;
  return halfMs + realEnv.randBelow(halfMs);
}

/**
 * Runs `receive` again whenever it ends. The scope that `receive` gets ends with it, and so do the reports that it starts
 * in that scope. Never rejects. `what` completes the log message "cannot ...".
 */
export async function follow(
  { signal, log }: FeedScope,
  what: string,
  receive: (scope: FeedScope) => Promise<void>,
): Promise<'ended' | 'unsupported'> {
  for (let retries = 0; !signal.aborted; retries += 1) {
    const beganMs = performance.now();
    const attempt = new AbortController();
    try {
      await receive({ signal: AbortSignal.any([signal, attempt.signal]), log });
    } catch (error) {
      if (signal.aborted) break;
      if (hasCode(error, Code.UNIMPLEMENTED)) return 'unsupported';
      // The session and the executor already report an unreachable manager or engine.
      log.debug({ error }, `cannot ${what}; retrying`);
    } finally {
      attempt.abort();
    }
    if (performance.now() - beganMs > RETRY.maxMs) retries = 0;
    await sleep(retryDelayMs(retries), undefined, { signal }).catch(() => undefined);
  }
  return 'ended';
}

type ReportSource<Report> = {
  /** Called before the first report and after each failure, with the function to call when the report may have changed. */
  readonly watch: (changed: () => void) => void;
  /** Returns undefined if there is nothing to report. `sent` is undefined if the leader may have no report. */
  readonly read: (sent: Report | undefined) => Report | undefined | Promise<Report | undefined>;
  readonly send: (
    report: Report,
    call: { signal: AbortSignal; timeoutMs: number },
  ) => Promise<unknown>;
  /** The least time between two reports. */
  readonly pauseMs?: number;
};

/** Sends a report now and whenever it changes, in the background, until the scope ends. */
export function report<Report>(scope: FeedScope, what: string, source: ReportSource<Report>): void {
  void follow(scope, `report ${what}`, async ({ signal }) => {
    const changed = new WakeFlag();
    source.watch(() => changed.set());
    for (let sent: Report | undefined; ; await changed.next(signal)) {
      const current = await source.read(sent);
      if (current === undefined || deepEqual(current, sent)) continue;
      await source.send(current, { signal, timeoutMs: REPORT_TIMEOUT_MS });
      sent = current;
      if (source.pauseMs !== undefined) await sleep(source.pauseMs, undefined, { signal });
    }
  });
}
