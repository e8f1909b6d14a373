/** The output of tasks and of executors. */
import type { Timestamp } from '../../wire/gen/well-known.ts';

export type LogOptions = {
  /** Keep streaming new lines until the task exits. */
  readonly follow: boolean;
  /** The number of most recent lines to start with; `all` for the whole log. */
  readonly tail: number | 'all';
  /** Only what was written at or after this time, in milliseconds; 0 for all. */
  readonly sinceMs: number;
  readonly stdout: boolean;
  readonly stderr: boolean;
};

/** A line, without its line end, or a piece of a very long one. */
export type LogRecord = {
  readonly stream: 'stdout' | 'stderr';
  readonly timestamp: Timestamp;
  readonly data: Uint8Array;
  /** The line continues in the next record of this stream. */
  readonly goesOn?: boolean;
};

/** Sends lines to the main thread's log. */
export type ExecutorLog = {
  readonly warn: (fields: Readonly<Record<string, unknown>>, text: string) => void;
  readonly info: (fields: Readonly<Record<string, unknown>>, text: string) => void;
};
