/**
 * One thread, which serves one lane or several. It is a Piscina pool of size one, and each lane is one long task.
 * Piscina spawns the thread, limits its memory and reports its exit. The pool is discarded with the thread, so no
 * queue or listener of one thread can reach the next.
 */
import assert from 'node:assert/strict';
import type { ResourceLimits, Worker } from 'node:worker_threads';
import { Piscina } from 'piscina';
import { sharePauseGate } from '../../../shared/host/docker/pause-gate.ts';
import type { ThreadStart } from '../../../shared/lanes/serve.ts';
import { heapLimits } from './heap-limits.ts';

/** Why a lane's task has ended. */
export type Ending = {
  readonly reason: string;
  readonly cause: unknown;
  /** Present if the entry's `run` has returned. */
  readonly returned?: { readonly value: unknown };
};

const LANES_MAX = 2;

export class Thread {
  readonly #pool: Piscina;
  readonly #exited = Promise.withResolvers<void>();
  /** Reports the thread's end to the lanes that it serves. */
  readonly #running = new Set<(ending: Ending) => void>();
  #worker: Worker | undefined;
  #lanes = 0;
  #isEnding = false;

  constructor(resourceLimits: ResourceLimits | undefined) {
    sharePauseGate();
    this.#pool = new Piscina({
      minThreads: 0,
      maxThreads: 1,
      concurrentTasksPerWorker: LANES_MAX,
      idleTimeout: Infinity,
      // Piscina must not block the thread's event loop while it waits for another task.
      atomics: 'disabled',
      recordTiming: false,
      resourceLimits: heapLimits(resourceLimits),
    });
    // Without a listener an error outside a task, such as one at the thread's start, would be thrown.
    this.#pool.on('error', (error: unknown) => this.#fail({ reason: String(error), cause: error }));
  }

  /** Whether the thread has exited or is about to, and so takes no further lane. */
  get isEnding(): boolean {
    return this.#isEnding;
  }

  /** Calls the entry's `run`. Resolves when that has returned or failed, or the thread is gone. Call `leave` then. */
  async run(entry: URL, start: ThreadStart<unknown>): Promise<Ending> {
    assert(!this.#isEnding && this.#lanes < LANES_MAX, 'the thread cannot take another lane');
    this.#lanes += 1;
    const { promise, resolve } = Promise.withResolvers<Ending>();
    this.#running.add(resolve);
    this.#pool.run(start, { filename: entry.href, name: 'run' }).then(
      (value: unknown) =>
        resolve({ reason: 'its entry function returned', cause: undefined, returned: { value } }),
      (error: unknown) => resolve({ reason: String(error), cause: error }),
    );
    this.#worker ??= this.#watch();
    return await promise.finally(() => this.#running.delete(resolve));
  }

  /**
   * Resolves when no code of this lane runs any more. The thread continues only if the lane's `run` has returned
   * and another lane is left.
   */
  async leave(ending: Ending | undefined): Promise<void> {
    this.#lanes -= 1;
    if (ending?.returned !== undefined && this.#lanes > 0) return;
    if (ending !== undefined) this.#fail(ending);
    this.#isEnding = true;
    await Promise.all([this.#pool.destroy(), this.#exited.promise]);
  }

  /** Ends all its lanes abruptly. Resolves when the thread has exited. */
  async terminate(): Promise<void> {
    this.#isEnding = true;
    await this.#worker?.terminate();
  }

  #fail({ reason, cause }: Ending): void {
    this.#isEnding = true;
    for (const resolve of this.#running) resolve({ reason, cause });
  }

  #watch(): Worker {
    const [worker] = this.#pool.threads;
    assert(worker !== undefined, 'Piscina must start a thread for the first task');
    let cause: Error | undefined;
    // Out-of-memory errors arrive here, in the same iteration as the exit and before Piscina reports them.
    worker.once('error', (error: unknown) => {
      cause = error instanceof Error ? error : new Error('threw no error', { cause: error });
    });
    worker.once('exit', (code) => {
      const reason = cause === undefined ? `exited with code ${code}` : String(cause);
      this.#fail({ reason, cause });
      this.#exited.resolve();
    });
    return worker;
  }
}

/** A thread for two pools. It runs while either has its lane there, and is replaced when it has crashed. */
export class SharedThread {
  #thread: Thread | undefined;

  /** The limits of the pool that starts the thread apply to both. */
  get(resourceLimits: ResourceLimits | undefined): Thread {
    if (this.#thread?.isEnding !== false) this.#thread = new Thread(resourceLimits);
    return this.#thread;
  }
}
