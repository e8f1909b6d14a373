/**
 * The interface of the leader's controllers. A controller enqueues the keys that commits may affect, and
 * reconciles each enqueued key. `src/main/orchestration/leader/SPEC.md` lists the guarantees of the loop that runs it.
 */
import type { Env } from '../../../shared/kit/env.ts';
import type { Log } from '../../log.ts';
import type { Interest } from './interest.ts';
import type { Change, Store, Transaction } from './transaction.ts';

/** One transaction. It runs immediately, on the same head that the reconcile has just read. */
export type Write = (tx: Transaction) => void;

/**
 * A reconcile in progress. It yields a write, a promise to wait for, or undefined to let other work run.
 * State that it read before a yield may be stale afterwards. It returns the time of the next reconcile
 * (`Env.nowMs`), or undefined to wait until the key is enqueued again.
 */
export type Reconciliation = Generator<
  Write | Promise<unknown> | undefined,
  number | undefined,
  void
>;

/** Schedules a reconcile of a key, soon or at `atMs` (`Env.nowMs`). Repeated calls are merged. */
export type Enqueue = (key: string, atMs?: number) => void;

export type Controller = Interest & {
  readonly name: string;
  /** Enqueues the keys that committed changes may affect. It must be fast, and must not decide or write. */
  readonly onChanges: (changes: readonly Change[], enqueue: Enqueue) => void;
  /**
   * Compares the desired and the actual state of one key, and writes the difference. `enqueue` schedules
   * other keys that turn out to be affected. `more` holds the keys that are batched with this one.
   */
  readonly reconcile: (key: string, enqueue: Enqueue, more: readonly string[]) => Reconciliation;
  /**
   * Whether two enqueued keys may share a reconcile, so that thousands of keys need only a few writes.
   * Without this function, keys are never batched.
   */
  readonly canBatch?: (key: string, other: string) => boolean;
  /** Whether reconciles that wait for a promise are exempt from the limit on reconciles in progress. */
  readonly hasUnlimitedWaits?: boolean;
  /**
   * Starts the controller's thread, if it has one; disposing of the result stops it. `enqueue` is for keys
   * that the thread's messages affect. Nodes are served once all controllers are open.
   */
  readonly open?: (enqueue: Enqueue) => Promise<AsyncDisposable>;
};

/** The dependencies of a controller. Controllers are created again for each term. */
export type Leading = { readonly store: Store; readonly env: Env; readonly log: Log };

/**
 * The controller of a feature that calls the outside world, such as certificates or backups. Its errors are
 * logged and never reach the other controllers.
 */
export type Job = Omit<Controller, 'open'> & {
  /** Called when the term begins, to enqueue keys that no stored object causes. */
  readonly start?: (enqueue: Enqueue) => void;
  /** Called after the term's signal has aborted. The term is over when it resolves. */
  readonly drain?: () => Promise<void>;
};

/** The dependencies of a job. `signal` aborts when leadership is lost or the manager stops. */
export type JobTerm = Leading & { readonly signal: AbortSignal };

/** `await` for a reconcile: `yield* resultOf(promise)` returns the promise's value or throws its error. */
export function* resultOf<T>(promise: Promise<T>): Generator<Promise<unknown>, T, void> {
  const settled: PromiseSettledResult<T>[] = [];
  yield Promise.allSettled([promise]).then((results) => settled.push(...results));
  const [result] = settled;
  if (result?.status !== 'fulfilled') throw result?.reason;
  return result.value;
}
