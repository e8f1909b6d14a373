/**
 * The requests between the console's pages and a manager.
 *
 * Every request is a POST with a JSON body and, except for `login`, the header `Authorization: Bearer TOKEN`. A status
 * other than 200 has a `Failure` as its body; 401 means that the session has ended. A stream is `text/event-stream`
 * in which each frame is one line `data: JSON` followed by an empty line.
 */
import type { Patch } from './patch.ts';
import type {
  ClusterView,
  LogRow,
  NodesView,
  RequestsView,
  ServicesView,
  ServiceView,
  VolumesView,
} from './views.ts';

/** These paths return the main page. */
export const PAGES = [
  '/',
  '/services/{name}',
  '/stacks/{name}',
  '/logs',
  '/requests',
  '/deploy',
  '/nodes',
  '/volumes',
] as const;
export const TERMINAL_PAGE = '/terminal';
/** `skein console` opens `/#code=CODE`. */
export const CODE_PARAMETER = 'code';

/** `code` is the name of a gRPC status, such as `PERMISSION_DENIED`. */
export type Failure = { readonly code: string; readonly message: string };

export type Session = {
  readonly name: string;
  readonly role: string;
  /** Empty unless the token is limited to a stack. */
  readonly stack: string;
  readonly expiresAt: number | null;
  /** For hiding controls. The manager checks each request itself. */
  readonly can: {
    readonly logs: boolean;
    readonly exec: boolean;
    /** Scale, restart, stop, start and roll back. */
    readonly operate: boolean;
    readonly deploy: boolean;
    /** Return a stack to one of its releases. */
    readonly restore: boolean;
    readonly nodes: boolean;
    readonly volumes: boolean;
    readonly drain: boolean;
    readonly failover: boolean;
  };
};

/** `service` and `node` are IDs or names. */
export type Action =
  | { readonly verb: 'scale'; readonly service: string; readonly replicas: number }
  | { readonly verb: 'restart' | 'stop' | 'start' | 'rollback'; readonly service: string }
  | { readonly verb: 'drain' | 'activate'; readonly node: string };

/** What an action does to data. With a refusal, it is not carried out. */
export type ActionCheck = {
  readonly warnings: readonly string[];
  readonly refusals: readonly string[];
};

export type FailoverPlan = {
  /** What would be lost, in the words of `skein volume failover`. */
  readonly question: string;
  /** The volume as that command takes it. */
  readonly reference: string;
  /** For `failover`, which is refused if it would take another copy than the one of that time. */
  readonly request: {
    readonly id: string;
    readonly dataAt: { readonly seconds: number; readonly nanos: number };
  };
};

export type LogsQuery = {
  /** Services, replicas (`web.2`) or task IDs. */
  readonly references?: readonly string[];
  readonly stack?: string;
  readonly node?: string;
  readonly text?: string;
  readonly since?: number;
  readonly until?: number;
  readonly previous?: boolean;
  /** The last so many past lines: 500 by default, at most `LOG_TAIL_MAX`. */
  readonly tail?: number;
};

/** `before` and `after` are IDs of lines. Unlike a time, they tell apart the lines that were written at once. */
export type LogsPage = LogsQuery & {
  readonly head?: number;
  readonly before?: string;
  readonly after?: string;
};

export const LOG_TAIL_MAX = 5000;

/** As the flags of `skein logs --requests`. Without `until`, the view follows new requests. */
export type RequestsQuery = Pick<LogsQuery, 'references' | 'stack' | 'node' | 'until'> & {
  readonly host?: string;
  readonly path?: string;
  readonly status?: string;
};

export type ViewQuery =
  /** Only the cluster's status. */
  | { readonly view: 'none' }
  /** Every word of `filter` must occur in the name, stack or image, in any case. */
  | { readonly view: 'services'; readonly filter?: string; readonly offset?: number }
  | { readonly view: 'stack'; readonly name: string; readonly offset?: number }
  | {
      readonly view: 'service';
      readonly name: string;
      readonly offset?: number;
      /** Of the usage series. The default is `hour`. */
      readonly range?: 'hour' | 'day';
    }
  /** Every word of `filter` must occur in the name, address, role, status or availability, in any case. */
  | { readonly view: 'nodes'; readonly filter?: string; readonly offset?: number }
  /** Every word of `filter` must occur in the name, node or services, in any case. */
  | { readonly view: 'volumes'; readonly filter?: string; readonly offset?: number }
  | ({ readonly view: 'requests' } & RequestsQuery)
  | ({ readonly view: 'logs'; readonly follow?: boolean } & LogsQuery);

export type Views = {
  readonly services: ServicesView;
  readonly stack: ServicesView;
  readonly service: ServiceView;
  readonly nodes: NodesView;
  readonly requests: RequestsView;
  readonly volumes: VolumesView;
};

/** Every stream has a frame at least this often. */
export const HEARTBEAT_MS = 5000;

type CommonFrame =
  | { readonly type: 'heartbeat'; readonly now: number }
  /** The last frame of a stream that failed. After `UNAUTHENTICATED`, log in; after `UNAVAILABLE`, connect again. */
  | ({ readonly type: 'error' } & Failure);

/** A live stream starts with a heartbeat, and never ends unless it fails. */
export type LiveFrame<View = Views[keyof Views]> =
  | CommonFrame
  | { readonly type: 'cluster'; readonly cluster: ClusterView }
  | { readonly type: 'view'; readonly view: View }
  /** For `applyPatch`. */
  | { readonly type: 'patch'; readonly patch: Patch }
  /** The view or the logs cannot be read now. The manager keeps trying, and sends `fresh` when it succeeds. */
  | { readonly type: 'stale'; readonly since: number; readonly reason: string }
  | { readonly type: 'fresh' }
  /** No line is sent twice in one stream. */
  | { readonly type: 'lines'; readonly lines: readonly LogRow[] }
  /** All past lines have been sent. */
  | { readonly type: 'caught-up' }
  /** Why lines may be missing. */
  | { readonly type: 'note'; readonly text: string };

export const DEPLOY_LIMITS = { files: 100, bytes: 1 << 20, composeBytes: 256 << 10 } as const;

export type DeployInput = {
  readonly stack: string;
  /** By relative path: the Compose files and those that they refer to. A file that is not text has `base64`. */
  readonly files: readonly (
    | { readonly name: string; readonly text: string }
    | { readonly name: string; readonly base64: string }
  )[];
  /** The names of the Compose files, in the order in which they are merged. */
  readonly compose: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  readonly prune: boolean;
};

export type PlannedChange = {
  readonly action: 'created' | 'updated' | 'removed' | 'kept' | 'unchanged';
  readonly kind: string;
  readonly name: string;
  /** As in `skein stack diff`. */
  readonly details: readonly string[];
};

export type DeployPlan = {
  /** Applies exactly this plan, once, within 10 minutes. Null if there are errors. */
  readonly id: string | null;
  /** Mistakes in the files, with file, line and column, and the cluster's refusals. */
  readonly errors: readonly string[];
  readonly warnings: readonly string[];
  /** The warnings that need a confirmation. */
  readonly dangers?: readonly string[];
  readonly changes: readonly PlannedChange[];
};

export type DeployOutcome =
  | 'deployed'
  | 'rolled-back'
  | 'paused'
  | 'timeout'
  | 'failed'
  | 'cancelled';

export type ServiceOutcome =
  | DeployOutcome
  /** The deploy had no change for it. */
  | 'unchanged'
  /** The deploy ended before it reached the service. */
  | 'not-applied'
  /** It has the new spec, but the deploy did not see it converge. */
  | 'unverified'
  | 'removed'
  /** Another command has changed it since. */
  | 'superseded';

export type DeployResult = {
  readonly outcome: DeployOutcome;
  readonly message: string;
  /** What a deploy that has changed something and not succeeded has left. */
  readonly left?: {
    /** The release that the services match, if any. */
    readonly release: number | null;
    /** The release to offer for a rollback, if any. */
    readonly rollback: number | null;
  };
};

export type DeployedService = {
  readonly name: string;
  /** Null while it is in progress. */
  readonly outcome: ServiceOutcome | null;
  readonly ready: number;
  readonly wanted: number;
  /** What it is waiting for, why it failed, or a warning. */
  readonly reason: string;
  readonly command: string;
  /** The last lines of its failed task. `error` says why they could not be read. */
  readonly output: {
    readonly task: string;
    readonly lines: readonly string[];
    readonly error: string | null;
  } | null;
};

/** Closing the stream does not stop the deploy. A stream that ends without `result` has an unknown result. */
export type DeployFrame =
  | CommonFrame
  /** The first frame of a deploy. `id` is its plan's. `restores` is the release of a rollback, or 0. */
  | {
      readonly type: 'started';
      readonly id: string;
      readonly stack: string;
      readonly restores: number;
    }
  /** The managers have stored the changes. */
  | { readonly type: 'applied'; readonly changes: readonly PlannedChange[] }
  /** Replaces the earlier frame with the same name. */
  | { readonly type: 'service'; readonly service: DeployedService }
  /** Adds to the earlier warnings. */
  | { readonly type: 'warnings'; readonly texts: readonly string[] }
  /** The release has failed, and these objects are being rolled back. */
  | { readonly type: 'undoing'; readonly names: readonly string[] }
  /** The last frame. The outcome is `deployed` only if that of every service is. */
  | ({ readonly type: 'result' } & DeployResult);

type Nothing = Readonly<Record<string, never>>;

/** By name; the path is `callPath(name)`. */
export type Calls = {
  login: { request: { readonly code: string }; response: { readonly token: string } };
  /** Also checks a token that was pasted. */
  session: { request: Nothing; response: Session };
  /** Ends a session of `skein console`. An API token stays valid. */
  logout: { request: Nothing; response: Nothing };
  /** The headers are sent when the change is stored, and the body with its verdict. `failure` is empty if it has worked. */
  action: { request: Action; response: { readonly failure: string } };
  /** Changes nothing. */
  check: { request: Action; response: ActionCheck };
  /** Changes nothing. `volume` is an ID or a name. */
  'failover-plan': { request: { readonly volume: string }; response: FailoverPlan };
  /** Responds when the failover has begun. */
  failover: { request: FailoverPlan['request']; response: Nothing };
  /** One page of past lines, oldest first. With `head`, it has the first so many instead of the `tail`. */
  logs: {
    request: LogsPage;
    response: { readonly lines: readonly LogRow[]; readonly notes: readonly string[] };
  };
  plan: { request: DeployInput; response: DeployPlan };
  /** Plans a rollback for `apply`: by default to the previous successful release. */
  rollback: {
    request: { readonly stack: string; readonly release?: number };
    response: DeployPlan & { readonly release?: number };
  };
  /** Stops a deploy or rollback, as Ctrl-C does. Its stream has the result. */
  cancel: { request: { readonly id: string }; response: Nothing };
  /** A ticket is valid once, for 30 s. Without `command`, it runs bash if the task has it, or else sh. */
  ticket: {
    request: { readonly task: string; readonly command?: readonly string[] };
    response: { readonly ticket: string; readonly name: string; readonly node: string };
  };
};

export type Streams = {
  live: { request: ViewQuery; frame: LiveFrame };
  apply: { request: { readonly plan: string }; frame: DeployFrame };
  /**
   * A run from its start: the running one of `stack`, that of the plan `id`, or else the last deploy of the caller's
   * token. The last two may have ended. If this manager knows none, the stream ends without `started`.
   */
  follow: { request: { readonly id?: string; readonly stack?: string }; frame: DeployFrame };
};

export const callPath = (name: keyof Calls | keyof Streams): string => `/console/${name}`;

/**
 * The terminal's WebSocket. Binary messages are the terminal's bytes in both directions, at most
 * `TERMINAL_MESSAGE_BYTES` each from the page. Text messages are JSON.
 */
export const TERMINAL_SOCKET = '/console/terminal';
export const TERMINAL_MESSAGE_BYTES = 64 << 10;
/** Each side stops sending while this many of its bytes have not been acknowledged. */
export const TERMINAL_WINDOW_BYTES = 256 << 10;

type Size = { readonly columns: number; readonly rows: number };
/** So many more bytes have been processed. */
type Acknowledgement = { readonly type: 'ack'; readonly bytes: number };

export type ToTerminal =
  /** The first message. */
  | ({ readonly type: 'start'; readonly ticket: string } & Size)
  | ({ readonly type: 'resize' } & Size)
  | Acknowledgement;

/** The manager closes the socket after `exit` or `error`. */
export type FromTerminal =
  | { readonly type: 'exit'; readonly code: number }
  | ({ readonly type: 'error' } & Failure)
  | Acknowledgement;
