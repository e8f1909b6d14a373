/**
 * Runs the leader's controllers for one term. It replays the store to them, passes on each commit, and runs
 * their reconciles in one short time slice per event-loop iteration.
 */
import { Agenda } from '../../../shared/kit/agenda.ts';
import type { Cancel, Turns } from '../../base/kit/turns.ts';
import type { Log } from '../../log.ts';
import { refusal } from '../../cluster/store/refusals.ts';
import type { TermStore } from '../../cluster/store/term-store.ts';
import { hasOnlyTasks } from '../../cluster/store/interest.ts';
import type { Change } from '../../cluster/store/transaction.ts';
import type { LeaderClock } from './clock.ts';
import type { Controller, Job, Write } from '../../cluster/store/controller.ts';
import { replayStored } from './initial-sync.ts';
import { type LoopContext, WorkQueue } from './work-queue.ts';

/** Reconciles pause at this many uncommitted writes, which use memory until they commit. */
const UNCOMMITTED_MAX = 100;
/** Maximum timer delay. The host's clock may be changed while the timer runs, so it is read periodically. */
const TIMER_MAX_MS = 60_000;
/** A larger difference between managers' clocks is logged as a warning. */
const CLOCKS_DIFFER_MS = 1000;

export type LoopOptions = {
  readonly store: TermStore;
  readonly clock: LeaderClock;
  readonly turns: Turns;
  readonly log: Log;
};

/** A job as a controller that logs its errors. The work queue handles those of `reconcile`. */
function isolated(job: Job, log: Log): Controller {
  const { name } = job;
  const report = (error: unknown): void =>
    log.error({ error, controller: name }, 'controller failed');
  const guard = (run: () => void): void => {
    try {
      run();
    } catch (error) {
      report(error);
    }
  };
  return {
    name,
    get ignoresTasks() {
      return job.ignoresTasks;
    },
    onChanges: (changes, enqueue) => guard(() => job.onChanges(changes, enqueue)),
    reconcile: (key, enqueue, more) => job.reconcile(key, enqueue, more),
    canBatch: (key, other) => job.canBatch?.(key, other) === true,
    open: (enqueue) => {
      guard(() => job.start?.(enqueue));
      return Promise.resolve({ [Symbol.asyncDispose]: async () => job.drain?.().catch(report) });
    },
  };
}

export class LeaderLoop {
  readonly #options: LoopOptions;
  readonly #agenda = new Agenda(() => this.#setTimer());
  readonly #queues: WorkQueue[] = [];
  /** The round-robin position in `#queues`. */
  #next = 0;
  #uncommitted = 0;
  #hasReplayedAll = false;
  #turn: Cancel | undefined;
  #timer: Cancel | undefined;
  readonly #stop = new AbortController();
  /** The controllers' threads, and the jobs' outside work. */
  #opened: AsyncDisposable | undefined;

  constructor(options: LoopOptions) {
    this.#options = options;
  }

  /** Aborts when the term ends or the loop is stopped. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /** Starts the threads of all controllers. If one fails to start, the others are stopped. */
  async open(): Promise<void> {
    await using opened = new AsyncDisposableStack();
    const openings = await Promise.allSettled(this.#queues.map((queue) => queue.open()));
    for (const opening of openings) if (opening.status === 'fulfilled') opened.use(opening.value);
    for (const opening of openings) if (opening.status === 'rejected') throw opening.reason;
    this.#opened = opened.move();
  }

  /** Stops reconciling; resolves when all threads have exited and all jobs have drained. */
  async close(): Promise<void> {
    this.stop();
    await this.#opened?.[Symbol.asyncDispose]();
  }

  /** Runs the controllers until the term ends or `stop` is called. */
  start(controllers: readonly Controller[], jobs: readonly Job[] = []): void {
    const { store, clock, log } = this.#options;
    const { signal } = store;
    if (signal.aborted) return this.stop();
    const context: LoopContext = {
      agenda: this.#agenda,
      log,
      nowMs: clock.nowMs,
      wake: () => this.#wake(),
      write: (write) => this.#write(write),
    };
    for (const controller of [...controllers, ...jobs.map((job) => isolated(job, log))]) {
      this.#queues.push(new WorkQueue(controller, context));
    }
    signal.addEventListener('abort', () => this.stop());
    const unwatch = store.watch(({ changes }) => this.#onChanges(changes));
    this.#stop.signal.addEventListener('abort', unwatch);
    this.#replayStored(replayStored(store, (changes) => this.#onChanges(changes)));
  }

  stop(): void {
    this.#stop.abort(refusal('LEADERSHIP_LOST'));
    this.#turn?.();
    this.#timer?.();
    for (const queue of this.#queues.splice(0)) queue.stop();
  }

  #onChanges(changes: readonly Change[]): void {
    const isOnlyTasks = hasOnlyTasks(changes);
    for (const queue of this.#queues) queue.onChanges(changes, isOnlyTasks);
  }

  /** Replays stored objects for one time slice. Reconciling starts when the replay is complete. */
  #replayStored(pieces: Generator<number, void>, receivedMs = 0): void {
    const { turns, clock, log } = this.#options;
    const hasTime = turns.turn();
    let newestMs = receivedMs;
    do {
      const { done, value } = pieces.next();
      if (done !== true) {
        newestMs = Math.max(newestMs, value);
        continue;
      }
      const behindMs = clock.observe(newestMs);
      if (behindMs > CLOCKS_DIFFER_MS) {
        log.warn(
          { behindMs },
          "this host's clock is behind the clock of an earlier leader; check NTP",
        );
      }
      this.#turn = undefined;
      this.#hasReplayedAll = true;
      this.#wake();
      return;
    } while (hasTime());
    this.#turn = turns.soon(() => this.#replayStored(pieces, newestMs));
  }

  get #mayGoOn(): boolean {
    return this.#hasReplayedAll && this.#uncommitted < UNCOMMITTED_MAX;
  }

  #wake(): void {
    if (!this.#mayGoOn || this.#stop.signal.aborted) return;
    this.#turn ??= this.#options.turns.soon(() => this.#work());
  }

  /** Runs the work queues round robin until all are idle or the time slice ends. */
  #work(): void {
    this.#turn = undefined;
    const hasTime = this.#options.turns.turn();
    const goesOn = (): boolean => this.#mayGoOn && hasTime();
    let idle = 0;
    while (idle < this.#queues.length && goesOn()) {
      const queue = this.#queues[this.#next % this.#queues.length];
      this.#next += 1;
      idle = queue?.step(goesOn) === true ? 0 : idle + 1;
    }
    if (idle < this.#queues.length) this.#wake();
  }

  async #write(write: Write): Promise<void> {
    this.#uncommitted += 1;
    try {
      await this.#options.store.update(write);
    } finally {
      this.#uncommitted -= 1;
      if (this.#uncommitted === UNCOMMITTED_MAX - 1) this.#wake();
    }
  }

  /** Sets the one timer for all scheduled reconciles. */
  #setTimer(): void {
    this.#timer?.();
    const dueMs = this.#agenda.nextDueMs();
    if (dueMs === undefined || this.#stop.signal.aborted) return;
    const { clock, turns } = this.#options;
    const delayMs = Math.min(TIMER_MAX_MS, Math.max(0, Math.ceil(dueMs - clock.nowMs())));
    this.#timer = turns.after(delayMs, () => {
      this.#agenda.runDue(clock.nowMs());
      this.#setTimer();
      // Do the pending work now instead of waiting for the next iteration.
      if (!this.#hasReplayedAll || this.#turn === undefined) return;
      this.#turn();
      this.#work();
    });
  }
}
