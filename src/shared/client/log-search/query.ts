/** What `searchLogs` takes and gives. */
import type { LogLine } from '../../model/monitoring/stored-lines.ts';

/** A line must match every field that is given. */
export type LogQuery = {
  /** Services, replicas (`web.2`) or tasks, by name or ID. They need not exist any more. */
  readonly references?: readonly string[];
  readonly stack?: string | undefined;
  /** Names or IDs. */
  readonly nodes?: readonly string[];
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
  /** Only lines that contain this text. */
  readonly text?: string | undefined;
  /** Only the last so many past lines of the merged result. */
  readonly tail?: number | undefined;
  /** Only the task of each replica that ended last. */
  readonly previous?: boolean;
  /** Continue with new lines until the signal aborts. */
  readonly follow?: boolean;
};

export type LogSearchOptions = {
  readonly signal?: AbortSignal;
  /** Called with a sentence when lines may be missing, such as those of a node that does not answer. */
  readonly onNote?: (text: string) => void;
  /** Called once, after the last batch of past lines. */
  readonly onCaughtUp?: () => void;
};

export type FoundLine = LogLine & { readonly nodeName: string };
