/** A thread that runs from its first use until it has been idle for a minute, and starts again at the next use. */
import type { Lane } from '../../../shared/lanes/lane.ts';
import type { ThreadPoolOptions } from './thread-options.ts';
import { ThreadPool } from './thread-pool.ts';

const IDLE_MS = 60_000;

/** The callbacks are not called for a thread that is exiting because it was idle. */
export type OnDemandOptions<Out, In> = Omit<ThreadPoolOptions<Out, In>, 'threads'> & {
  /** Asked when the idle time is over. If the thread is busy, that time starts again. */
  readonly isBusy: () => boolean | Promise<boolean>;
  /** The thread could not start. The next use tries again. */
  readonly onFailure: (error: unknown) => void;
  readonly onIdle?: (() => void) | undefined;
  /** For tests. */
  readonly idleMs?: number | undefined;
};

export class OnDemandThread<Out, In> {
  readonly #options: OnDemandOptions<Out, In>;
  #pool: ThreadPool<Out, In> | undefined;
  #idle: NodeJS.Timeout | undefined;
  #exiting: Promise<unknown> | undefined;
  #isStopped = false;

  constructor(options: OnDemandOptions<Out, In>) {
    this.#options = options;
  }

  get isStarted(): boolean {
    return this.#pool !== undefined;
  }

  /** Undefined while no thread runs. */
  get lane(): Lane<Out, In> | undefined {
    return this.#pool?.lane(0);
  }

  /** Does not start the thread. Returns false while none runs. */
  readonly send = (message: Out): boolean => this.lane?.send(message) ?? false;

  /** Starts the thread if it is not running, and restarts the idle time. Undefined while it cannot run. */
  wake(): Lane<Out, In> | undefined {
    if (this.#isStopped) return undefined;
    this.restartIdleTime();
    if (this.#pool === undefined) this.#start();
    return this.lane;
  }

  restartIdleTime(): void {
    clearTimeout(this.#idle);
    if (this.#isStopped) return;
    const idle = setTimeout(() => void this.#exitIfIdle(idle), this.#options.idleMs ?? IDLE_MS);
    this.#idle = idle.unref();
  }

  /** Terminates the thread as a crash would: for tests. */
  async kill(): Promise<void> {
    await this.#pool?.kill(0);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#idle);
    await Promise.all([this.#pool?.stop(), this.#exiting]);
  }

  #start(): void {
    const { onMessages, onEnd, onFailure } = this.#options;
    const isCurrent = (): boolean => this.#pool === pool;
    const pool: ThreadPool<Out, In> = new ThreadPool({
      ...this.#options,
      threads: 1,
      onMessages: (...received) => (isCurrent() ? onMessages(...received) : undefined),
      onEnd: (...ending) => (isCurrent() ? onEnd?.(...ending) : undefined),
    });
    this.#pool = pool;
    pool.start().catch((error: unknown) => {
      if (!isCurrent()) return;
      this.#pool = undefined;
      onFailure(error);
    });
  }

  async #exitIfIdle(idle: NodeJS.Timeout): Promise<void> {
    const isBusy = this.isStarted && (await this.#options.isBusy());
    // A use during that wait has outdated the answer.
    if (this.#idle !== idle || this.#isStopped) return;
    if (isBusy) return this.restartIdleTime();
    this.#exiting = Promise.all([this.#exiting, this.#pool?.stop()]).then(() => undefined);
    this.#pool = undefined;
    this.#options.onIdle?.();
  }
}
