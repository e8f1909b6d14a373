/**
 * Messages of the telemetry thread, which keeps what a node records about its tasks.
 *
 * The thread knows no agent and no manager. A new thread receives `keep` and every task again.
 */
import type { CallMessage, ReplyMessage } from './calls.ts';
import type { RequestBatch } from './request-batches.ts';

/** The log of Docker's `json-file` driver: its newest file, and how many files the engine keeps. */
export type JsonLog = { readonly path: string; readonly filesMax: number };

/** A container as it was when it started. It may have exited since. */
export type RunningContainer = {
  readonly id: string;
  readonly pid: number;
  readonly hasTty: boolean;
  readonly jsonLog?: JsonLog;
};

/** Where a task runs. */
export type TaskPlace =
  /** `container` is a name or an ID on the thread's Docker Engine. `running` saves an inspection. */
  | { readonly kind: 'container'; readonly container: string; readonly running?: RunningContainer }
  /** `directory` is the task's directory of the process executor. */
  | { readonly kind: 'process'; readonly directory: string };

export type RecordedTask = {
  readonly taskId: string;
  readonly serviceId: string;
  readonly serviceName: string;
  /** The task's name without its ID, such as `web.2`. */
  readonly slotName: string;
  /** Empty outside a stack. */
  readonly stack: string;
  readonly place: TaskPlace;
  readonly storesLogs: boolean;
  /** Its lost lines are no problem of the node. */
  readonly isPreview?: boolean;
  readonly hasEnded: boolean;
};

export type TelemetryThreadData = {
  /** Undefined on a node without containers. */
  readonly engineSocket: string | undefined;
  readonly usageFile: string;
  /** Undefined when the log store is turned off. */
  readonly logStore:
    | {
        readonly directory: string;
        readonly requestDirectory: string;
        readonly key: Uint8Array;
        readonly bytesMax: number;
      }
    | undefined;
};

/** An encoded `SearchLogsResponse`. `isLast` ends the search. */
export type SearchPage = { readonly message: Uint8Array; readonly isLast: boolean };

/** Protobuf messages are those of log_store.proto and usage.proto. A call that fails does so with ABORTED. */
export type TelemetryCalls = {
  /** Opens a search with a `SearchLogsRequest`, and returns its first page. */
  search(request: { readonly search: number; readonly message: Uint8Array }): SearchPage;
  more(search: number): SearchPage;
  /** `ListEndedTasksRequest` and its response. */
  endedTasks(request: Uint8Array): Uint8Array;
  /** Returns a `GetNodeUsageResponse` without disks. */
  usage(): Uint8Array;
  /** `GetNodeHistoryRequest` and its response. */
  usageHistory(request: Uint8Array): Uint8Array;
};

/** Of one service's responses. `errors` are those with a 5xx status, and `latencyMs` is a sum. */
export type RequestTotals = {
  readonly serviceId: string;
  readonly requests: number;
  readonly errors: number;
  readonly latencyMs: number;
};

export type ToTelemetry =
  /** A task is starting, or has changed. Its container need not exist yet. */
  | { readonly t: 'task'; readonly task: RecordedTask }
  /** Nothing of the task is left on the node. Its stored logs stay. */
  | { readonly t: 'removed'; readonly taskId: string }
  /** The task is removed soon: if its log is still being read, skip to the last lines. */
  | { readonly t: 'hurry'; readonly taskId: string }
  | { readonly t: 'keep'; readonly keepMs: number }
  | RequestBatch
  /** What the proxy has counted since the last such message. */
  | { readonly t: 'counted'; readonly added: readonly RequestTotals[] }
  | CallMessage
  | { readonly t: 'closeSearch'; readonly search: number };

export type FromTelemetry =
  /** The task has ended and its log was read to the end. */
  | { readonly t: 'drained'; readonly taskId: string }
  /** Lines of a task are missing from the log store, or may be. */
  | { readonly t: 'lost'; readonly serviceName: string; readonly cause: string }
  /** The kill counter of a task's cgroup, or of the host for `HOST_SERIES`. A new thread sends it again. */
  | { readonly t: 'oomKills'; readonly taskId: string; readonly count: number }
  | ReplyMessage;
