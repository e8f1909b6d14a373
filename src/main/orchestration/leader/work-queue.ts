/** One controller's work queue: the keys that are enqueued, being reconciled, or scheduled for later. */
import type { Agenda, Appointment } from '../../../shared/kit/agenda.ts';
import { backoffMs } from '../../../shared/kit/backoff.ts';
import type { Log } from '../../log.ts';
import type { Change } from '../../cluster/store/transaction.ts';
import type { Controller, Reconciliation, Write } from '../../cluster/store/controller.ts';

/** Maximum concurrent reconciles per controller, including those that wait for a promise. */
const OPEN_MAX = 16;

/** Maximum keys in one reconcile. */
const BATCH_MAX = 500;

/** Backoff before a failed reconcile is retried. It doubles with each failure. */
const RETRY = { firstMs: 100, maxMs: 10_000 } as const;

/** The state and functions that all work queues share. */
export type LoopContext = {
  readonly agenda: Agenda;
  readonly log: Log;
  readonly nowMs: () => number;
  /** Signals pending work: the loop will call `step` soon. */
  readonly wake: () => void;
  /** Runs the write at once; resolves when it is committed. */
  readonly write: (write: Write) => Promise<void>;
};

type OpenReconciliation = {
  readonly keys: readonly string[];
  readonly reconcile: Reconciliation;
  uncommitted: number;
  isRunning: boolean;
  isOver: boolean;
  hasFailed: boolean;
};

export class WorkQueue {
  readonly #controller: Controller;
  readonly #context: LoopContext;
  readonly #marked = new Set<string>();
  readonly #open = new Set<OpenReconciliation>();
  /** The keys of the reconciles in progress. */
  readonly #openKeys = new Set<string>();
  /** Reconciles in progress that are ready to resume. */
  readonly #ready: OpenReconciliation[] = [];
  readonly #again = new Map<string, Appointment>();
  /** Consecutive failures per key. */
  readonly #failures = new Map<string, number>();
  /** Reconciles in progress that wait for a promise, and do not count toward `OPEN_MAX`. */
  readonly #exempt = new Set<OpenReconciliation>();
  #isStopped = false;

  constructor(controller: Controller, context: LoopContext) {
    this.#controller = controller;
    this.#context = context;
  }

  /** Starts the controller's thread, if it has one. */
  async open(): Promise<AsyncDisposable | undefined> {
    return await this.#controller.open?.(this.#enqueue);
  }

  onChanges(changes: readonly Change[], isOnlyTasks: boolean): void {
    if (isOnlyTasks && this.#controller.ignoresTasks === true) return;
    this.#controller.onChanges(changes, this.#enqueue);
  }

  readonly #enqueue = (key: string, atMs?: number): void => {
    if (this.#isStopped) return;
    if (atMs !== undefined) {
      this.#enqueueAt(key, atMs);
      return;
    }
    this.#marked.add(key);
    this.#context.wake();
  };

  /** Runs one reconcile until it pauses or time runs out. @returns whether there was one to run */
  step(hasTime: () => boolean): boolean {
    this.#begin();
    const open = this.#ready.shift();
    if (open === undefined) return false;
    while (this.#advance(open)) {
      if (hasTime()) continue;
      this.#ready.push(open);
      break;
    }
    return true;
  }

  /** Ends the reconciles in progress and starts no more. */
  stop(): void {
    this.#isStopped = true;
    this.#marked.clear();
    this.#ready.length = 0;
    for (const open of this.#open) this.#close(open);
  }

  /** Starts a reconcile for the oldest enqueued key, unless `OPEN_MAX` are in progress. */
  #begin(): void {
    if (this.#marked.size === 0 || this.#open.size - this.#exempt.size >= OPEN_MAX) return;
    const keys = this.#take();
    const [first, ...more] = keys;
    if (first === undefined) return;
    const reconcile = this.#controller.reconcile(first, this.#enqueue, more);
    const open = {
      keys,
      reconcile,
      uncommitted: 0,
      isRunning: false,
      isOver: false,
      hasFailed: false,
    };
    this.#open.add(open);
    this.#ready.push(open);
  }

  /** Dequeues the oldest key, and the keys after it that can be batched with it. */
  #take(): readonly string[] {
    const keys: string[] = [];
    for (const key of this.#marked) {
      if (this.#openKeys.has(key)) continue;
      if (keys[0] !== undefined && !this.#canBatch(keys[0], key)) break;
      keys.push(key);
      this.#marked.delete(key);
      this.#openKeys.add(key);
      const again = this.#again.get(key);
      if (again !== undefined) this.#context.agenda.cancel(again);
      this.#again.delete(key);
      if (keys.length === BATCH_MAX) break;
    }
    return keys;
  }

  /** A key that has failed is reconciled alone, so that it cannot block others. */
  #canBatch(key: string, other: string): boolean {
    if (this.#failures.has(key) || this.#failures.has(other)) return false;
    return this.#controller.canBatch?.(key, other) === true;
  }

  /** Runs a reconcile to its next yield. @returns whether it can resume immediately */
  #advance(open: OpenReconciliation): boolean {
    if (open.isOver) return false;
    try {
      const { done, value } = next(open);
      if (done === true) this.#finish(open, value);
      else if (value === undefined) this.#ready.push(open);
      else if (typeof value === 'function') return this.#write(open, value);
      else void this.#await(open, value);
    } catch (error) {
      this.#fail(open, error);
    }
    return false;
  }

  /** @returns whether the write was applied to the head */
  #write(open: OpenReconciliation, write: Write): boolean {
    let isWritten = false;
    open.uncommitted += 1;
    const written = this.#context.write((tx) => {
      write(tx);
      isWritten = true;
    });
    void this.#followWrite(open, written);
    return isWritten;
  }

  async #followWrite(open: OpenReconciliation, written: Promise<void>): Promise<void> {
    try {
      await written;
      open.uncommitted -= 1;
      this.#succeed(open);
    } catch (error) {
      this.#fail(open, error);
    }
  }

  async #await(open: OpenReconciliation, promise: Promise<unknown>): Promise<void> {
    if (this.#controller.hasUnlimitedWaits === true) this.#exempt.add(open);
    try {
      await promise;
    } catch (error) {
      this.#fail(open, error);
    }
    this.#exempt.delete(open);
    if (open.isOver) return;
    this.#ready.push(open);
    this.#context.wake();
  }

  #finish(open: OpenReconciliation, againMs: number | undefined): void {
    this.#close(open);
    if (againMs !== undefined) for (const key of open.keys) this.#enqueueAt(key, againMs);
    this.#succeed(open);
  }

  /** Resets the keys' backoff once the reconcile has ended and all its writes are committed. */
  #succeed(open: OpenReconciliation): void {
    if (!open.isOver || open.hasFailed || open.uncommitted > 0 || this.#failures.size === 0) return;
    for (const key of open.keys) this.#failures.delete(key);
  }

  /**
   * Retries the keys with backoff after an exception or a failed write. Only a reconcile's first failure
   * counts.
   */
  #fail(open: OpenReconciliation, error: unknown): void {
    if (open.hasFailed || this.#isStopped) return;
    open.hasFailed = true;
    this.#close(open);
    const { log, nowMs } = this.#context;
    const { keys } = open;
    const failures = Math.max(...keys.map((key) => this.#failures.get(key) ?? 0));
    const pauseMs = backoffMs(RETRY, failures);
    const about = { error, controller: this.#controller.name, keys, pauseMs };
    log.warn(about, 'reconcile failed; retrying');
    for (const key of keys) {
      this.#failures.set(key, failures + 1);
      this.#enqueueAt(key, nowMs() + pauseMs);
    }
  }

  #close(open: OpenReconciliation): void {
    if (open.isOver) return;
    open.isOver = true;
    this.#open.delete(open);
    this.#exempt.delete(open);
    for (const key of open.keys) this.#openKeys.delete(key);
    if (!open.isRunning) open.reconcile.return(undefined);
    // One of these keys may have been enqueued again while it was being reconciled.
    if (this.#marked.size > 0) this.#context.wake();
  }

  /** Keeps the earlier of two times. The reconcile at that time returns the next one. */
  #enqueueAt(key: string, atMs: number): void {
    const before = this.#again.get(key);
    if (before !== undefined && before.dueMs <= atMs) return;
    if (before !== undefined) this.#context.agenda.cancel(before);
    const enqueue = (): void => {
      this.#again.delete(key);
      this.#enqueue(key);
    };
    this.#again.set(key, this.#context.agenda.at(atMs, enqueue));
  }
}

/**
 * Runs a reconcile to its next yield. If it ends the term while running, its generator is closed
 * afterwards.
 */
function next(open: OpenReconciliation): ReturnType<Reconciliation['next']> {
  open.isRunning = true;
  try {
    return open.reconcile.next();
  } finally {
    open.isRunning = false;
    if (open.isOver) open.reconcile.return(undefined);
  }
}
