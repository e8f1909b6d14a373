/**
 * Supervises one thread of a pool: detects its exit and restarts it with backoff. Each restart, and each
 * move to another thread, gets a new lane and the next generation number.
 */
import assert from 'node:assert/strict';
import { atMost } from '../../../shared/kit/async-streams.ts';
import type { LogMessage } from '../../../shared/lanes/common.ts';
import { backoffMs } from '../../../shared/kit/backoff.ts';
import { LaneError } from '../../../shared/lanes/lane-error.ts';
import { createLaneMemory } from '../../../shared/lanes/lane-memory.ts';
import { Lane } from '../../../shared/lanes/lane.ts';
import { listen } from '../../../shared/lanes/listen.ts';
import type { ThreadPoolOptions, ThreadStats, ThreadIdentity } from './thread-options.ts';
import { type Ending, Thread } from './thread.ts';

/** One running thread and the resources that share its lifetime. */
type Tenancy<Out, In> = {
  readonly place: ThreadIdentity;
  readonly lane: Lane<Out, In>;
  readonly thread: Thread;
  readonly isShared: boolean;
  /** Resolves when the thread has opened its lane. */
  readonly opened: Promise<void>;
  /** Resolves when the thread is gone and its last message was handled. */
  readonly over: Promise<Ending>;
};

export const RESTART = { firstMs: 20, maxMs: 5_000, resetAfterMs: 10_000 } as const;

/** How long a stop waits for a terminated thread. Termination does not interrupt a system call or other native code. */
const TERMINATION_MS = 5_000;

const isLog = (message: unknown): message is LogMessage =>
  typeof message === 'object' && message !== null && 't' in message && message.t === 'log';

export class ThreadSupervisor<Out, In> {
  readonly #options: ThreadPoolOptions<Out, In>;
  readonly #index: number;
  readonly #stopping = Promise.withResolvers<void>();
  #isStopping = false;
  #generation = 0;
  #crashes = 0;
  /** For the backoff. */
  #recentCrashes = 0;
  #isMoving = false;
  #tenancy: Tenancy<Out, In> | undefined;
  #life: Promise<void> | undefined;

  constructor(options: ThreadPoolOptions<Out, In>, index: number) {
    this.#options = options;
    this.#index = index;
  }

  get lane(): Lane<Out, In> | undefined {
    return this.#tenancy?.lane;
  }

  get stats(): ThreadStats {
    return {
      index: this.#index,
      generation: this.#generation,
      restarts: this.#crashes,
      running: this.#tenancy !== undefined,
      isShared: this.#tenancy?.isShared ?? false,
      lane: this.#tenancy?.lane.stats(),
    };
  }

  /** Starts the first thread; rejects when it ends before it has opened its lane. */
  async start(): Promise<void> {
    assert(this.#life === undefined, 'a thread supervisor can be started only once');
    const first = this.#occupy();
    this.#life = this.#live(first);
    const failed = await Promise.race([
      first.opened.then(() => (first.lane.peerOpened ? undefined : first.over)),
      first.over,
    ]);
    if (failed !== undefined && !this.#isStopping) {
      throw new Error(`thread ${this.#name(1)} did not start: ${failed.reason}`, {
        cause: failed.cause,
      });
    }
  }

  /** Ends the lane, waits for the thread to finish, and after `deadlineMs` terminates it. */
  async stop(deadlineMs: number): Promise<void> {
    this.#isStopping = true;
    this.#stopping.resolve();
    const tenancy = this.#tenancy;
    if (tenancy === undefined) return await this.#life;
    const { log } = this.#options;
    const thread = this.#name();
    const abandoned = Promise.withResolvers<void>();
    tenancy.lane.end();
    let timer = setTimeout(() => {
      log.warn(
        { thread, deadlineMs, hasFinished: tenancy.lane.drained },
        'thread did not exit in time',
      );
      void tenancy.thread.terminate();
      // The owner's message handler must not delay the stop either.
      tenancy.lane.drop();
      timer = setTimeout(() => {
        log.warn({ thread }, 'cannot terminate a thread; stopping without it');
        abandoned.resolve();
      }, TERMINATION_MS);
    }, deadlineMs);
    await Promise.race([this.#life, abandoned.promise]).finally(() => clearTimeout(timer));
  }

  /** Terminates the thread abruptly; it is then restarted. Resolves when it has exited. */
  async kill(): Promise<void> {
    await this.#tenancy?.thread.terminate();
  }

  /** Ends the lane, and opens the next as soon as the thread has handled its messages. */
  move(): void {
    this.#isMoving = true;
    this.#tenancy?.lane.end();
  }

  /** Restarts the thread after each exit, until the supervisor is stopped. */
  async #live(first: Tenancy<Out, In>): Promise<void> {
    let handover: unknown;
    for (let tenancy = first; ; tenancy = this.#occupy(handover)) {
      const reset = setTimeout(() => (this.#recentCrashes = 0), RESTART.resetAfterMs);
      const ending = await tenancy.over;
      clearTimeout(reset);
      this.#tenancy = undefined;
      this.#options.onEnd?.(tenancy.place, ending.reason);
      if (this.#isStopping) return;
      handover = ending.returned?.value;
      if (this.#isMoving && ending.returned !== undefined) continue;
      const retryMs = backoffMs(RESTART, this.#recentCrashes++);
      this.#options.log.warn(
        { thread: this.#name(), reason: ending.reason, error: ending.cause, retryMs },
        'thread crashed; restarting it',
      );
      await atMost(retryMs, this.#stopping.promise);
      if (this.#isStopping) return;
      this.#crashes += 1;
    }
  }

  /** Starts a thread and passes its lane to `onStart`. */
  #occupy(handover?: unknown): Tenancy<Out, In> {
    this.#isMoving = false;
    this.#generation += 1;
    const place = { index: this.#index, generation: this.#generation };
    const memory = createLaneMemory(this.#options.rings);
    const lane = new Lane<Out, In>({ ...this.#options.limits, memory, end: 'main' });
    const listening = listen(
      lane,
      (messages) => this.#options.onMessages(this.#withoutLogs(messages), lane, place),
      this.#options.cut,
    );
    const { entry, resourceLimits, data } = this.#options;
    const shared = this.#options.shared?.();
    const thread = shared?.get(resourceLimits) ?? new Thread(resourceLimits);
    const isShared = shared !== undefined;
    const task = thread.run(entry, { lane: memory, ...place, data, isShared, handover });
    const over = this.#untilOver(lane, listening.drained, thread, task);
    const tenancy = { place, lane, thread, isShared, opened: listening.opened, over };
    this.#tenancy = tenancy;
    try {
      this.#options.onStart(lane, place);
    } catch (error) {
      void thread.terminate();
      throw error;
    }
    return tenancy;
  }

  /** Logs the `LogMessage`s, and returns the other messages. */
  #withoutLogs(messages: readonly In[]): readonly In[] {
    return messages.filter((message) => {
      if (!isLog(message)) return true;
      this.#options.log[message.level](Object.fromEntries(message.fields), message.text);
      return false;
    });
  }

  /** Resolves when the thread is gone, its last message handled, and its lane dropped. */
  async #untilOver(
    lane: Lane<Out, In>,
    drained: Promise<void>,
    thread: Thread,
    task: Promise<Ending>,
  ): Promise<Ending> {
    const garbage = drained.then(
      () => new Promise<never>(() => {}),
      (error: unknown): Ending => {
        // An exception from the owner's handler is a bug, and must not be mistaken for a thread crash.
        if (!(error instanceof LaneError)) throw error;
        return { reason: error.message, cause: error };
      },
    );
    try {
      const ending = await Promise.race([task, garbage]).catch(async (error: unknown) => {
        await thread.leave(undefined);
        throw error;
      });
      await thread.leave(ending);
      lane.peerDied();
      if (!(ending.cause instanceof LaneError)) await drained;
      return ending;
    } finally {
      lane.drop();
    }
  }

  #name(generation = this.#generation): string {
    return `${this.#options.name}/${this.#index}#${generation}`;
  }
}
