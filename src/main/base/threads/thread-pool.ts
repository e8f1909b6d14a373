/**
 * The main thread's handle on a pool of worker threads, each with its own lane.
 *
 * Usage (the thread's side is src/shared/lanes/serve.ts):
 *
 * ```ts
 * const pool = new ThreadPool<ToPlacement, FromPlacement>({
 *   name: 'placement', entry: workerEntry('placement'), threads: 1, log,
 *   onStart: (lane, { index, generation }) => resync(lane),   // a snapshot from the store
 *   onMessages: (messages, lane, place) => apply(messages),   // decisions, checked by the store
 * });
 * await pool.start();
 * pool.lane(0)?.send({ kind: 'place', ... });
 * await pool.stop();
 * ```
 *
 * A thread that crashes, runs out of memory or is killed is restarted. Messages that it had already sent
 * still reach `onMessages`; its work in progress is lost and its lane is dropped. `onStart` is then called
 * with a new, empty lane. There the owner must send all state that the thread needs, and repeat
 * unanswered requests. An owner therefore keeps no state in a lane.
 */
import assert from 'node:assert/strict';
import type { Lane } from '../../../shared/lanes/lane.ts';
import type { ThreadPoolOptions, ThreadStats } from './thread-options.ts';
import { ThreadSupervisor } from './thread-supervisor.ts';

/** How long `stop` waits for a thread to finish what it was sent. */
const STOP_DEADLINE_MS = 5_000;

/** The pools of this process that have started and not stopped, with their names. */
const running = new Map<{ stats(): readonly ThreadStats[] }, string>();

export type NamedThreadStats = ThreadStats & { readonly name: string };

/** The threads that another process runs for this one. */
export const remoteThreads = new Set<() => readonly NamedThreadStats[]>();

/** For metrics. */
export const runningThreads = (): NamedThreadStats[] => [
  ...[...running].flatMap(([pool, name]) => pool.stats().map((stats) => ({ ...stats, name }))),
  ...[...remoteThreads].flatMap((read) => read()),
];

export class ThreadPool<Out, In> implements AsyncDisposable {
  readonly #supervisors: readonly ThreadSupervisor<Out, In>[];
  readonly #name: string;

  constructor(options: ThreadPoolOptions<Out, In>) {
    assert(
      Number.isInteger(options.threads) && options.threads > 0,
      'a thread pool needs at least one thread',
    );
    this.#name = options.name;
    this.#supervisors = Array.from(
      { length: options.threads },
      (_, index) => new ThreadSupervisor(options, index),
    );
  }

  /** Starts all threads; resolves when each has opened its lane. If one fails, all are stopped. */
  async start(): Promise<void> {
    running.set(this, this.#name);
    const started = await Promise.allSettled(
      this.#supervisors.map((supervisor) => supervisor.start()),
    );
    const failed = started.find((outcome) => outcome.status === 'rejected');
    if (failed === undefined) return;
    await this.stop();
    throw failed.reason;
  }

  /** The lane of a thread; undefined while the thread is being restarted. */
  lane(index: number): Lane<Out, In> | undefined {
    return this.#supervisor(index).lane;
  }

  /** Counters of every thread's lane. */
  stats(): readonly ThreadStats[] {
    return this.#supervisors.map((supervisor) => supervisor.stats);
  }

  /** Terminates a thread abruptly, to simulate a crash in tests. Resolves when it has exited. */
  async kill(index: number): Promise<void> {
    await this.#supervisor(index).kill();
  }

  /**
   * Moves the lanes to the thread that `shared` returns now. The owner sees a restart in which no message that it had
   * sent is lost. The entry's result becomes its successor's `handover`.
   */
  move(): void {
    for (const supervisor of this.#supervisors) supervisor.move();
  }

  /**
   * Closes all lanes. The threads process their remaining messages, and their responses are handled. A
   * thread that exceeds the deadline is terminated, and left behind if that fails.
   */
  async stop(deadlineMs: number = STOP_DEADLINE_MS): Promise<void> {
    running.delete(this);
    await Promise.all(this.#supervisors.map((supervisor) => supervisor.stop(deadlineMs)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  #supervisor(index: number): ThreadSupervisor<Out, In> {
    const supervisor = this.#supervisors[index];
    assert(supervisor !== undefined, `no thread ${index}`);
    return supervisor;
  }
}
