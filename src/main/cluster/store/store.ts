/**
 * A manager's store: in-memory tables, replicated through the raft log.
 *
 * A transaction runs immediately on the head and joins its turn's entry. When a local entry
 * commits, its writes move from the head to the committed state. Any other entry (on a follower, or
 * during replay) is applied from its bytes without validation.
 */
import assert from 'node:assert/strict';
import type { Env } from '../../../shared/kit/env.ts';
import type { Turns } from '../../base/kit/turns.ts';
import { NodeOverlay } from './awaited-nodes.ts';
import { runBatch } from './batch.ts';
import { readEntry } from './entry-codec.ts';
import { deepFreeze } from './freeze.ts';
import { Pipeline } from './pipeline.ts';
import type { Log, LogFollower } from './proposals.ts';
import { refusal } from './refusals.ts';
import { differences, fill } from './restore.ts';
import { OBJECT_KINDS } from './schema.ts';
import { TaskRows } from './rows/task-rows.ts';
import { Session } from './session.ts';
import { noteSnapshot } from './snapshot.ts';
import { makeTables, type Tables } from './tables.ts';
import type { TaskUsage } from './task-storage.ts';
import { hasOnlyTasks, type Interest } from './interest.ts';
import type { AwaitedNodes, Change, Commit, Store, Transaction } from './transaction.ts';
import type { Kind, View } from './view.ts';
import { TurnBudget } from './turn-budget.ts';
import { type Action, timestampOf } from './writes.ts';

export type StoreOptions = {
  readonly env: Env;
  readonly log: Log;
  /** Runs a function at the end of the turn; defaults to `setImmediate`. */
  readonly defer?: (run: () => void) => void;
  /** The time limit for batches per turn; without it, only the count limit applies. */
  readonly turn?: Turns['turn'];
  /** For tests: freezes every stored object, to detect mutation. */
  readonly freeze?: boolean;
  /** For tests: overrides `RESTORE.objects`. */
  readonly restoreObjects?: number;
};

/** How much of a snapshot is restored per turn, about 2 ms. */
const RESTORE = { objects: 512, bytes: 256 * 1024 } as const;

type Subscription = {
  readonly listener: (commit: Commit) => void;
  readonly interest: Interest | undefined;
};

export class ReplicatedStore implements Store, LogFollower {
  readonly #env: Env;
  readonly #nextTurn: () => Promise<void>;
  readonly #budget: TurnBudget;
  readonly #makeTables: () => Tables;
  readonly #restoreObjects: number;
  #tables: Tables;
  readonly #pipeline: Pipeline;
  readonly #session = new Session();
  readonly #listeners = new Set<Subscription>();
  #appliedIndex = 0;
  #restoredIndex = 0;
  #restoring = false;

  constructor(options: StoreOptions) {
    const { env, log, defer = (run: () => void) => void setImmediate(run) } = options;
    const freeze = options.freeze === true ? deepFreeze : <T>(object: T): T => object;
    this.#env = env;
    this.#nextTurn = () => new Promise<void>((resolve) => defer(resolve));
    this.#budget = new TurnBudget(this.#nextTurn, options.turn ?? (() => () => true));
    this.#makeTables = () => makeTables(freeze, new TaskRows(freeze), this.#session);
    this.#restoreObjects = options.restoreObjects ?? RESTORE.objects;
    this.#tables = this.#makeTables();
    this.#pipeline = new Pipeline({ env, log, defer, onAbort: () => this.#dropOverlay() });
  }

  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /** Index of the last snapshot that replaced the state. */
  get restoredIndex(): number {
    return this.#restoredIndex;
  }

  /** The tasks' memory usage, for metrics and leak detection. */
  get taskUsage(): TaskUsage {
    return this.#tables.tasks.usage();
  }

  view<T>(fn: (view: View) => T): T {
    return fn(this.#tables.committed);
  }

  head<T>(fn: (view: View) => T): T {
    return fn(this.#tables.head);
  }

  update<T>(fn: (tx: Transaction) => T): Promise<T> {
    const session = this.#session;
    session.open(this.#pipeline.begin(), timestampOf(this.#env.nowMs()));
    try {
      const result = fn(this.#tables.transaction);
      assert(!(result instanceof Promise), 'a transaction must be synchronous');
      const committed = this.#submit();
      return committed === undefined ? Promise.resolve(result) : committed.then(() => result);
    } catch (error) {
      session.undo();
      return Promise.reject(error);
    } finally {
      session.close();
    }
  }

  settled(): Promise<void> {
    return this.#pipeline.settled();
  }

  batch<I>(
    items: Iterable<I>,
    each: (tx: Transaction, item: I) => void,
    failed?: (item: I, error: unknown) => void,
  ): Promise<void> {
    const host = {
      env: this.#env,
      session: this.#session,
      transaction: () => this.#tables.transaction,
      pipeline: this.#pipeline,
      budget: this.#budget,
    };
    return runBatch(host, { items, each, failed });
  }

  watch(listener: (commit: Commit) => void, interest?: Interest): () => void {
    const own = { listener, interest };
    this.#listeners.add(own);
    return () => this.#listeners.delete(own);
  }

  awaitNodes(): AwaitedNodes {
    return new NodeOverlay({
      nodes: () => this.#tables.cores.node,
      nowMs: () => this.#env.nowMs(),
      publish: (changes) => this.#publish(this.#appliedIndex, changes, true),
    });
  }

  committed(index: number, bytes: Uint8Array | undefined): void {
    assert(!this.#restoring, `entry ${index} arrived during a snapshot restore`);
    assert(
      index === this.#appliedIndex + 1,
      `entry ${index} arrived after entry ${this.#appliedIndex}`,
    );
    const own = this.#pipeline.take(index);
    this.#appliedIndex = index;
    if (own === undefined) {
      this.#applyForeign(index, bytes);
      return;
    }
    const changes: Change[] = [];
    for (const { writes } of own.transactions)
      for (const write of writes) changes.push(write.commit());
    this.#publish(index, changes);
    this.#tables.tasks.settle();
    for (const { writes } of own.transactions) for (const write of writes) write.settle();
    for (const transaction of own.transactions) transaction.resolve();
  }

  abort(): void {
    this.#pipeline.abort();
  }

  /**
   * The current committed state as `StoreSnapshot` fragments, each built in its own turn of a few
   * milliseconds. Later commits are not included. Starting a second snapshot ends the first.
   */
  snapshot(): AsyncGenerator<Uint8Array, void, undefined> {
    const slices = noteSnapshot(this.#tables);
    const nextTurn = this.#nextTurn;
    return (async function* paced() {
      for (const slice of slices()) {
        yield slice;
        await nextTurn();
      }
    })();
  }

  /**
   * Replaces the committed state with a snapshot taken at `index`, given as `StoreSnapshot`
   * fragments (from `snapshot` or `readSnapshot`). The new state is built in turns of a few
   * milliseconds, while reads see the old one, and then swapped in atomically. Listeners receive
   * the differences as one commit.
   * @throws WireError if the bytes are not a snapshot; the old state is kept
   */
  async restore(index: number, bodies: Iterable<Uint8Array>): Promise<void> {
    assert(this.#pipeline.idle, 'a snapshot arrived while local entries were in flight');
    assert(!this.#restoring, 'a snapshot arrived during another snapshot restore');
    this.#restoring = true;
    try {
      const old = this.#tables;
      const next = this.#makeTables();
      const changes: Change[] = [];
      await this.#inTurns(fill(next, old, bodies));
      // Skip the diff without listeners; later ones have not seen the old state.
      if (this.#listeners.size > 0) await this.#inTurns(differences(next, old, changes));
      assert(this.#pipeline.idle, 'the store was written to during a snapshot restore');
      this.#tables = next;
      this.#appliedIndex = index;
      this.#restoredIndex = index;
      this.#publish(index, changes);
    } finally {
      this.#restoring = false;
    }
  }

  /** Spreads `work`, which yields each object's size, over several turns. */
  async #inTurns(work: Iterable<number>): Promise<void> {
    let objects = 0;
    let bytes = 0;
    for (const more of work) {
      objects += 1;
      bytes += more;
      if (objects < this.#restoreObjects && bytes < RESTORE.bytes) continue;
      objects = 0;
      bytes = 0;
      await this.#nextTurn();
    }
  }

  #applyForeign(index: number, bytes: Uint8Array | undefined): void {
    if (bytes === undefined || bytes.length === 0) return;
    // The log refuses entries shortly before it reports lost leadership. An aborted entry may then
    // come back here, so flush to have later writes refused too.
    this.#pipeline.flush();
    assert(this.#pipeline.idle, `remote entry ${index} arrived while local entries were in flight`);
    const changes: Change[] = [];
    for (const change of readEntry(bytes)) {
      changes.push(...this.#apply(change.action, change.kind, change.bytes));
    }
    this.#publish(index, changes);
    this.#tables.tasks.settle();
  }

  #apply(action: Action, kind: Kind, bytes: Uint8Array): readonly Change[] {
    const { cores, tasks } = this.#tables;
    const table = kind === 'task' ? tasks : cores[kind];
    const change = table.apply(action, bytes);
    return change === undefined ? [] : [change];
  }

  /** Submits the open transaction; undefined if it wrote nothing. */
  #submit(): Promise<void> | undefined {
    const session = this.#session;
    if (session.length === 0) return undefined;
    if (!this.#pipeline.leading) throw refusal('NOT_LEADER');
    const { bytesMax } = session;
    if (!this.#pipeline.fits(session.writes, bytesMax)) throw refusal('TOO_LARGE');
    return this.#pipeline.add(session.take(), bytesMax);
  }

  #publish(index: number, changes: readonly Change[], isLocal = false): void {
    if (changes.length === 0) return;
    const commit: Commit = isLocal ? { index, changes, isLocal } : { index, changes };
    const isOnlyTasks = hasOnlyTasks(changes);
    for (const { listener, interest } of Array.from(this.#listeners)) {
      if (!isOnlyTasks || interest?.ignoresTasks !== true) listener(commit);
    }
  }

  #dropOverlay(): void {
    const { cores, tasks } = this.#tables;
    for (const kind of OBJECT_KINDS) cores[kind].dropOverlay();
    tasks.dropOverlay();
  }
}
