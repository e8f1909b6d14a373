/** The options and interfaces of a thread pool. See thread-pool.ts for an example. */
import type { ResourceLimits } from 'node:worker_threads';
import type { LaneOptions, LaneStats, Sender } from '../../../shared/lanes/lane.ts';
import type { Cut } from '../../../shared/lanes/listen.ts';
import type { SharedThread } from './thread.ts';

/** Identifies a thread: its index, from 0, and its generation, from 1 and incremented at each restart or move. */
export type ThreadIdentity = { readonly index: number; readonly generation: number };

/** The pool's logger, which also gets its threads' `LogMessage`s. A pino logger satisfies this type. */
export type ThreadLog = {
  info(fields: object, text: string): void;
  warn(fields: object, text: string): void;
};

/** The owner's end of a lane. */
export type Outlet<Out> = Sender<Out> & {
  /** Whether the lane's thread has exited. */
  readonly dropped: boolean;
};

/** The interface of a thread pool. Simulations implement it without threads. */
export type Threads<Out> = {
  readonly start: () => Promise<void>;
  readonly stop: (deadlineMs?: number) => Promise<void>;
  readonly kill: (index: number) => Promise<void>;
  readonly lane: (index: number) => Outlet<Out> | undefined;
  readonly stats: () => readonly ThreadStats[];
};

export type OpenThreads<Out, In> = (options: ThreadPoolOptions<Out, In>) => Threads<Out>;

export type ThreadStats = {
  readonly index: number;
  readonly generation: number;
  /** Restarts after a crash. */
  readonly restarts: number;
  readonly running: boolean;
  readonly isShared: boolean;
  readonly lane: LaneStats | undefined;
};

export type ThreadPoolOptions<Out, In> = {
  /** For logs and errors. */
  readonly name: string;
  /** The module whose exported `run` function the thread executes; see entry.ts. */
  readonly entry: URL;
  readonly threads: number;
  readonly log: ThreadLog;
  /**
   * Heap limits of each thread. A thread that exceeds them is terminated and restarted. The default is a small
   * young generation, which suits threads that do I/O; `{}` leaves all sizes to V8, except on a small host.
   */
  readonly resourceLimits?: ResourceLimits;
  /**
   * Asked at every start: the thread that this pool shares with another, or undefined for one of its own. The entry
   * must not block a shared thread. When either lane crashes, both are restarted.
   */
  readonly shared?: () => SharedThread | undefined;
  /** Ring capacities in bytes, powers of two. */
  readonly rings?: { readonly toThreadBytes?: number; readonly toMainBytes?: number };
  readonly limits?: Pick<LaneOptions, 'messageBytesMax' | 'waitingBytesMax' | 'overrunBytes'>;
  /** Passed to each thread at its start, as a structured clone. */
  readonly data?: unknown;
  /** Called at every start, restart and move of a thread. It must send the state that the thread needs. */
  readonly onStart: (lane: Outlet<Out>, place: ThreadIdentity) => void;
  /**
   * Receives a thread's messages in order. If it returns a promise, further messages wait for it. It must
   * not await `ready()` of the same lane. An exception is a bug, and is not caught.
   */
  readonly onMessages: (
    messages: readonly In[],
    lane: Outlet<Out>,
    place: ThreadIdentity,
  ) => void | Promise<void>;
  /** Limits what `onMessages` gets per event-loop iteration. By default it gets all that has arrived. */
  readonly cut?: Cut<In>;
  /** Called after a thread has exited and its last messages were handled. */
  readonly onEnd?: (place: ThreadIdentity, reason: string) => void;
};
