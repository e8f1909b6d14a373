/**
 * Decides whether the allocator runs in the placement thread or in its own (LEAD20). A thread costs about 10 MiB, and
 * only a large cluster has enough work for both. The allocator is the one that moves: it is sent only the tasks with
 * networks, and can pass on all that the store lacks.
 */
import type {
  Controller,
  Enqueue,
  Leading,
  Reconciliation,
} from '../../cluster/store/controller.ts';
import type { Change } from '../../cluster/store/transaction.ts';
import type { ThreadPoolOptions, Threads } from '../../base/threads/thread-options.ts';
import { ThreadPool } from '../../base/threads/thread-pool.ts';
import { SharedThread } from '../../base/threads/thread.ts';

/** A cluster with this many nodes, or this many stored tasks, is large. */
export const LARGE = { nodes: 10, tasks: 1000 } as const;
/** How long a cluster must have been small before the allocator returns. */
export const RETURN_MS = 5 * 60_000;

/** The controller's only key. */
const SIZE = 'size';

export class ThreadSharing implements Controller {
  readonly name = 'thread sharing';
  readonly #leading: Leading;
  readonly #thread = new SharedThread();
  #allocator: { move(): void } | undefined;
  #isShared: boolean;
  #isLarge: boolean;
  #smallSinceMs = 0;

  constructor(leading: Leading) {
    this.#leading = leading;
    this.#isLarge = this.#measure();
    this.#isShared = !this.#isLarge;
  }

  readonly openPlacement = <Out, In>(options: ThreadPoolOptions<Out, In>): Threads<Out> =>
    new ThreadPool({ ...options, shared: () => this.#thread });

  readonly openAllocator = <Out, In>(options: ThreadPoolOptions<Out, In>): Threads<Out> => {
    const shared = (): SharedThread | undefined => (this.#isShared ? this.#thread : undefined);
    const pool = new ThreadPool({ ...options, shared });
    this.#allocator = pool;
    return pool;
  };

  onChanges(_changes: readonly Change[], enqueue: Enqueue): void {
    if (this.#measure() === this.#isLarge) return;
    this.#isLarge = !this.#isLarge;
    this.#smallSinceMs = this.#leading.env.nowMs();
    enqueue(SIZE);
  }

  // oxlint-disable-next-line require-yield -- it writes nothing
  *reconcile(): Reconciliation {
    const { env, log } = this.#leading;
    if (this.#isShared !== this.#isLarge) return undefined;
    const returnAtMs = this.#smallSinceMs + RETURN_MS;
    if (!this.#isLarge && env.nowMs() < returnAtMs) return returnAtMs;
    this.#isShared = !this.#isLarge;
    log.debug({ isShared: this.#isShared }, 'moving the allocator to another thread');
    this.#allocator?.move();
    return undefined;
  }

  #measure(): boolean {
    return this.#leading.store.view(
      ({ nodes, tasks }) => nodes.size >= LARGE.nodes || tasks.size >= LARGE.tasks,
    );
  }
}
