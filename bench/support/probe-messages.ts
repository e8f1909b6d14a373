/** The messages between a benchmark and the probe (`probe.ts`) inside a measured Skein manager. */
import type { TaskState } from '../../src/shared/wire/gen/types.ts';
import type { TurnsReading } from './turns.ts';

export type ToProbe =
  | { readonly t: 'reset'; readonly since: 'now' | 'service' }
  /** Asks only for the task counts, which costs the manager almost nothing. */
  | { readonly t: 'count' }
  /** Asks for all readings, which sorts the recorded times. */
  | { readonly t: 'read' };

/** When the first, median, 99th-percentile and last task reached a state, in milliseconds. */
export type Spread = {
  readonly count: number;
  readonly firstMs: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly lastMs: number;
};

/** The current numbers of running and stored tasks. */
export type TaskCounts = { readonly running: number; readonly stored: number };

/** Counts of the writes and calls that the manager has handled. */
export type Work = {
  taskWrites: number;
  statusCalls: number;
  /** The statuses in those calls, by state. */
  readonly statuses: Map<TaskState, number>;
  /** Calls that confirmed a network update. */
  confirmations: number;
};

/** Counters since the last reset, except `tasks` and `readyNodes`, which are current values. */
export type ProbeReading = {
  readonly readyNodes: number;
  readonly tasks: TaskCounts;
  readonly work: Work;
  /** When the creation of each task was committed. */
  readonly created: Spread;
  /** When the tasks were committed as ASSIGNED, and as RUNNING. */
  readonly assigned: Spread;
  readonly running: Spread;
  /** Like `assigned` and `running`, but measured from each task's own creation. */
  readonly assignedAfter: Spread;
  readonly runningAfter: Spread;
  readonly log: { readonly entries: number; readonly bytes: number; readonly writes: number };
  readonly mainThread: TurnsReading;
  /** Bytes of the task tables for each task in the store. */
  readonly storeBytesPerTask: number;
};

export type FromProbe = TaskCounts | ProbeReading;
