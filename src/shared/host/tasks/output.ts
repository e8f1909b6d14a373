/** How a task's output is read, from any executor. */
import type { Timestamp } from '../../wire/gen/well-known.ts';

export type LogOptions = {
  /** Go on with what is written later, until the task ends. */
  readonly follow: boolean;
  /** How many lines from the end at first; `all` for the whole log. */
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
  /** Without its line end. */
  readonly data: Uint8Array;
  /** The line goes on in the next record of this stream. */
  readonly goesOn?: boolean;
};
/** Where the thread's news go: it has no logger of its own. */
export type ExecutorLog = {
  readonly warn: (fields: Readonly<Record<string, unknown>>, text: string) => void;
  readonly info: (fields: Readonly<Record<string, unknown>>, text: string) => void;
};

/** What an executor asks of the node: see `NodeCalls`. */
export type EndingAmong = (taskIds: readonly string[]) => Promise<readonly string[]>;
export type AskForSocket = (mode: ApiSocketMode) => Promise<SocketOffer>;
