/**
 * What the console's screens show, ready to render. All of it is plain JSON. Times are milliseconds since 1970, CPU
 * is in cores, memory is in bytes, and `null` means unknown or not set. Every string may come from a user or a node.
 */

/** The most rows that one list of a view has. */
export const PAGE_ROWS = 100;

/** Rows `offset` to `offset + PAGE_ROWS` of the `total` rows that match. */
export type Paging = { readonly offset: number; readonly total: number };

export type Amounts = { readonly cpu: number | null; readonly memory: number | null };

export type ManagerRow = {
  readonly id: string;
  readonly name: string;
  readonly address: string;
  /** As in `skein cluster status`: `leader`, `follower`, `without leader`, `unreachable`. */
  readonly state: string;
  readonly isLeader: boolean;
  readonly isReachable: boolean;
  /** Raft entries that it is behind the leader. */
  readonly lag: number | null;
  readonly error: string;
};

/** Part of every stream. It needs no leader. */
export type ClusterView = {
  /** The manager that serves this page. */
  readonly manager: string;
  /** Null for a token that is limited to a stack. */
  readonly quorum: {
    readonly leader: string | null;
    /** Whether the cluster can make changes. */
    readonly works: boolean;
    readonly answering: number;
    readonly needed: number;
    /** What is wrong and what to do, in one or more lines. Also set while it works with managers missing. */
    readonly problem: string | null;
    readonly managers: readonly ManagerRow[];
  } | null;
  readonly problemCount: number | null;
};

/** `critical`: a service is unavailable, or data is at stake. `minor`: everything still works. */
export type Severity = 'critical' | 'warning' | 'minor';

export type ProblemRow = {
  readonly severity: Severity;
  readonly id: string;
  readonly code: string;
  /** Such as `service`, `node`, `volume` or `cluster`. */
  readonly kind: string;
  readonly name: string;
  /** Shown in place of an anonymous volume's name. */
  readonly title?: string;
  readonly stack: string;
  readonly since: number | null;
  /** How many tasks it affects. */
  readonly tasks: number;
  readonly reason: string;
  /** A shell command that fixes it or shows more. */
  readonly command: string;
  /** Whether the newest release of its stack has changed the service, and failed. */
  readonly isOfFailedRelease: boolean;
};

/** One cause. Its severity is the worst of its problems. */
export type ProblemEntryRow = ProblemRow & {
  /** The first of the problems under it, worst first. A reason is empty if it adds nothing. */
  readonly under: readonly ProblemRow[];
  readonly underCount: number;
  /** One line that names them. */
  readonly symptoms: string;
};

/** Texts, and times for the browser's zone. */
export type SentenceRow = readonly (string | number)[];

/** The addresses of one stack that are down for one cause. */
export type OutageRow = {
  readonly id: string;
  readonly headline: SentenceRow;
  readonly stack: string;
  readonly isExpendable: boolean;
  readonly cause: SentenceRow;
  readonly next: readonly SentenceRow[];
  /** The volumes that wait for their node, unless a user fails them over. */
  readonly failoverVolumes: readonly string[];
};

/** The state of the service's condition. `healthy` is `serving`, and `completed` is `idle` after a job has succeeded. */
export type Health =
  | 'healthy'
  | 'changing'
  | 'degraded'
  | 'down'
  | 'idle'
  | 'completed'
  | 'unknown';

/** A route or a published TCP port. */
export type EndpointRow = {
  readonly name: string;
  readonly state: 'answers' | 'fails' | 'unchecked';
  /** Why it fails or is unchecked. */
  readonly reason: string;
};

export type JobRow = {
  /** Of its last run. */
  readonly result:
    | 'never-run'
    | 'waiting'
    | 'running'
    | 'succeeded'
    | 'retrying'
    | 'failed'
    | 'stopped';
  /** When that run ended, or else when it began. */
  readonly at: number | null;
  /** Null without a schedule. */
  readonly nextAt: number | null;
};

export type AddressRow = {
  readonly url: string;
  /** May start with `*.`. */
  readonly host: string;
  /** Where the route redirects to; empty if tasks answer it. */
  readonly redirect: string;
  readonly certificate: {
    /** `none` is for plain HTTP. A `failing` one is valid, but cannot be renewed. */
    readonly state: 'valid' | 'failing' | 'pending' | 'invalid' | 'none' | 'unknown';
    readonly issuer: string;
    readonly expiresAt: number | null;
    readonly error: string;
  };
};

export type ReleaseRow = {
  readonly stack: string;
  readonly number: number;
  readonly time: number | null;
  readonly author: string;
  /** Short, and empty outside Git. */
  readonly commit: string;
  readonly message: string;
  readonly changed: readonly string[];
  /** The release that it rolled back to, or 0. */
  readonly restores: number;
  /** As in `skein stack history`. */
  readonly outcome: string;
  /** It has failed, and was rolled back automatically. */
  readonly isUndone: boolean;
  /** The services that the undo has left on their new image. Absent if there are none. */
  readonly upgrades?: readonly string[];
  readonly error: string;
  /** The services have its specs now. True for several after a rollback. */
  readonly isCurrent: boolean;
  readonly isRestorable: boolean;
  /** It has failed or was interrupted, and not only because of services that were failing before it. */
  readonly isBroken: boolean;
};

export type ServiceRow = {
  readonly id: string;
  readonly name: string;
  /** Empty outside a stack. */
  readonly stack: string;
  /** `replicated`, `global`, `replicated-job` or `global-job`. */
  readonly mode: string;
  readonly running: number | null;
  readonly desired: number | null;
  /** The REPLICAS column of `skein service ls`, such as `2/3 (update paused, 1/3 new)`. */
  readonly replicas: string;
  readonly health: Health;
  /** Those that answer come last. */
  readonly endpoints: readonly EndpointRow[];
  readonly job: JobRow | null;
  /** Whether its spec has one. That of its image is not known. */
  readonly hasHealthCheck: boolean;
  readonly addresses: readonly AddressRow[];
  /** The last update: `updating`, `paused`, `completed`, `rollback-started`, `rollback-paused` or `rollback-completed`. */
  readonly update: { readonly state: string; readonly message: string } | null;
  /** Without a digest. A built image is named by the release and commit that brought it, or else by its ID. */
  readonly image: string;
  readonly updatedAt: number | null;
  readonly ports: readonly string[];
  /** The sum over its tasks. */
  readonly used: Amounts;
};

export type PreviewRow = {
  readonly stack: string;
  readonly createdAt: number | null;
};

export type ServicesView = {
  /** Expendable stacks are last. The filter does not apply to them. */
  readonly outages: readonly OutageRow[];
  /** Worst first. The filter does not apply to them. */
  readonly problems: readonly ProblemEntryRow[];
  /** The number of entries. Null while the problems are unknown. */
  readonly problemCount: number | null;
  /** By stack, then name. Services outside a stack come next, and those of previews last. */
  readonly services: readonly ServiceRow[];
  /** Those of the listed services' stacks that are previews. */
  readonly previews: readonly PreviewRow[];
  readonly paging: Paging;
  /** Newest first: all of a single stack, and otherwise the one that each stack runs. Null while unknown. */
  readonly releases: readonly ReleaseRow[] | null;
  /** Without the filter. */
  readonly serviceCount: number;
  /** Sentences about what is missing from this view. */
  readonly notes: readonly string[];
};

export type TaskRow = {
  readonly id: string;
  /** Such as `web.2`. */
  readonly name: string;
  readonly node: string;
  readonly image: string;
  /** As in `skein service ps`: `running`, `failed`, ... */
  readonly state: string;
  readonly desiredState: string;
  /** Why the state may be out of date, such as `node down`. */
  readonly doubt: string | null;
  readonly since: number | null;
  /** Why it does not run. Empty if nothing is wrong. */
  readonly reason: string;
  readonly exitCode: number | null;
  /** It runs without a container. */
  readonly isProcess: boolean;
  readonly used: Amounts;
};

export type EventRow = {
  readonly id: string;
  readonly time: number;
  /** Such as `service update` or `task failed`. */
  readonly what: string;
  readonly name: string;
  readonly details: string;
  /** Such as `token ana`. Empty if the cluster made the change itself. */
  readonly by: string;
};

/** Columns of equal length, oldest first, as uPlot takes them. */
export type UsageSeries = {
  readonly times: readonly number[];
  readonly cpu: readonly (number | null)[];
  readonly memory: readonly (number | null)[];
};

/** Across all entry nodes. */
export type TrafficSeries = {
  readonly times: readonly number[];
  /** Per minute. Errors are responses with a 5xx status. */
  readonly requests: readonly (number | null)[];
  readonly errors: readonly (number | null)[];
  /** The mean time until a response began, in milliseconds. */
  readonly latency: readonly (number | null)[];
  /** Those of the stack that began in this period. */
  readonly releases: readonly { readonly number: number; readonly time: number }[];
};

export type ServiceDetail = ServiceRow & {
  readonly createdAt: number | null;
  readonly labels: readonly (readonly [key: string, value: string])[];
  /** The count that scaling changes. Null if the mode has none. */
  readonly scale: number | null;
  readonly canRollBack: boolean;
  readonly isStopped: boolean;
  /** From the previous spec, such as `image: nginx:1.26 -> nginx:1.27`. Null without one. Never has values of variables. */
  readonly differences: readonly string[] | null;
  /** For one task. */
  readonly reserved: Amounts;
  readonly limit: Amounts;
};

export type ServiceView = {
  /** Null if there is no such service. */
  readonly service: ServiceDetail | null;
  readonly problems: readonly ProblemEntryRow[];
  /** The tasks that are meant to run, by slot. */
  readonly tasks: readonly TaskRow[];
  readonly paging: Paging;
  /** Tasks that have ended or are being stopped, newest first. */
  readonly history: readonly TaskRow[];
  readonly historyCount: number;
  /** The sum over its tasks. */
  readonly usage: UsageSeries | null;
  /** Null without a route. */
  readonly traffic: TrafficSeries | null;
  /** Newest first. */
  readonly events: readonly EventRow[];
  readonly notes: readonly string[];
};

export type NodeRow = {
  readonly id: string;
  readonly name: string;
  readonly address: string;
  /** `manager` or `worker`. */
  readonly role: string;
  /** These four are the columns of `skein node ls`. */
  readonly status: string;
  readonly availability: string;
  readonly manager: string;
  readonly message: string;
  readonly engine: string;
  /** Of Skein; empty for a Docker Engine. */
  readonly version: string;
  readonly used: Amounts;
  readonly reserved: Amounts;
  readonly total: Amounts;
  /** Running tasks. On a drained node, these are the tasks that still have to stop. */
  readonly tasks: number | null;
};

export type NodesView = {
  readonly problems: readonly ProblemEntryRow[];
  /** By name. */
  readonly nodes: readonly NodeRow[];
  readonly paging: Paging;
  readonly notes: readonly string[];
};

/** The newest standby copy or backup of a volume. */
export type Safeguard = {
  /** Null before the first. */
  readonly at: number | null;
  /** The copy's node, or the backup target. */
  readonly place: string;
  readonly hasProblem: boolean;
};

export type VolumeRow = {
  readonly id: string;
  readonly name: string;
  /** Shown in place of an anonymous volume's name. */
  readonly title?: string;
  /** Empty while it has none, and for a volume of which each node has its own. */
  readonly node: string;
  /** These two are the columns of `skein volume ls`. */
  readonly mode: string;
  readonly state: string;
  /** The move, failover or restore in progress, in words. Empty without one. */
  readonly operation: string;
  /** It is lost, and has a standby copy. */
  readonly canFailOver?: boolean;
  readonly size: number | null;
  /** The first of the `userCount` services that mount it. */
  readonly users: readonly string[];
  readonly userCount: number;
  /** Null if it has none, and its settings ask for none. */
  readonly copy: Safeguard | null;
  readonly backup: Safeguard | null;
  /** The restore point of that backup. `release` is 0 if it is unknown. */
  readonly point?: {
    readonly id: string;
    readonly release: number;
    readonly apartMs: number;
    readonly isComplete: boolean;
  };
  /** The last restore drill that has passed. Absent without drills. */
  readonly drill?: {
    readonly at: number | null;
    readonly took: string;
    readonly hasProblem: boolean;
  };
};

export type VolumesView = {
  readonly problems: readonly ProblemEntryRow[];
  /** By name. */
  readonly volumes: readonly VolumeRow[];
  readonly paging: Paging;
  /** Without the filter. */
  readonly volumeCount: number;
  readonly notes: readonly string[];
};

export type LogRow = {
  /** Unique, and the same in every search. */
  readonly id: string;
  /** Has a fraction. */
  readonly time: number;
  readonly service: string;
  /** Such as `web.2`. */
  readonly slot: string;
  readonly taskId: string;
  readonly node: string;
  readonly isStderr: boolean;
  /** As the task wrote it, with any escape sequences. */
  readonly text: string;
};

/** As in `skein logs --requests --format json`. */
export type RequestRow = {
  readonly id: string;
  readonly method: string;
  readonly host: string;
  readonly path: string;
  readonly status: number;
  readonly durationMs: number;
  readonly bytes: number;
  readonly client: string;
  readonly userAgent: string;
  readonly byProxy: boolean;
  readonly error: string;
  /** When the response ended. */
  readonly time: number;
  /** Empty for a redirect, and for a request that matched no route. */
  readonly service: string;
  readonly node: string;
};

export type RequestsView = {
  /** The newest that match, newest first. Null until the search has caught up. */
  readonly requests: readonly RequestRow[] | null;
  /** Why the search has failed. It is tried again. */
  readonly error: string | null;
  readonly notes: readonly string[];
};
