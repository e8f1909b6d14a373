/** What a source of a task's output is given for one read. */
import type { LogRecord } from '../../../shared/host/tasks/output.ts';

/** Why lines may be missing. */
export const GAPS = {
  removed: 'the task was removed before they were read',
  rotated: "the task's log was rotated before they were read",
  truncated: "the task's log file was truncated",
  damaged: "the task's log file is damaged",
  gone: "the task's log was rotated or truncated before they were read",
} as const;

export type Gap = keyof typeof GAPS;

export type Reading = {
  readonly sinceMs: number;
  /** How many lines from the end suffice. A source may deliver more. */
  readonly tail: number | 'all';
  /** Whether the task is known to have ended. */
  readonly hasEnded: () => boolean;
  /** Resolves at the next `wake`, which also comes when the task changes or the signal aborts. */
  readonly woken: () => Promise<void>;
  readonly wake: () => void;
  readonly take: (record: LogRecord) => void;
  /** Lines may be missing before the next record. */
  readonly gap: (gap: Gap) => void;
  readonly signal: AbortSignal;
};
