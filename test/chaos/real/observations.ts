/** What a run records. The checks are functions of this data. All times are from `Date.now()`. */
import type { JsonMessage } from '../../support/webhook.ts';
import type { Trait } from './traits.ts';

export const HOST_NAMES = ['h1', 'h2', 'h3'] as const;

/**
 * From outside, `port` and `route` reach the web service, and `order` goes through either to the database.
 * From a container, `vip` reaches the web service, `single` a service with one replica, `name` the DNS
 * server, and `outbound` a server outside the cluster.
 */
export const PATHS = ['port', 'route', 'vip', 'single', 'name', 'outbound', 'order'] as const;
export type Path = (typeof PATHS)[number];

/** The TCP ports of the managers and of the mesh. */
export const CLUSTER_PORTS = [2377, 7947] as const;

export const VOLUME = 'shop_pgdata';
export const POOL_PATH = '/var/lib/docker/skein-pool';
export const PASSWORD = 'the password of a test';

/** The problems about a copy or a backup that the cluster has no record of. */
export const UNKNOWN_DATA: readonly string[] = ['unknown-copy', 'unknown-backup'];

export const REQUEST_TIMEOUT_MS = 5000;

export const FAILOVER_AFTER_MS = 30_000;
/** A lease of 25 s may have been renewed a few seconds before a fault. */
export const LEASE_LEFT_MS = 20_000;

export type Span = { readonly startMs: number; readonly endMs: number };

/** One request, sent to this host or from a container on it. */
export type Sample = Span & { readonly host: string; readonly path: Path; readonly error?: string };

/** An acknowledged order. `database` is the start time of the Postgres server that stored it. */
export type Order = Span & {
  readonly item: string;
  readonly database: number;
  /** Nothing between the client and the database could have delayed the acknowledgement. */
  readonly isDirect?: boolean;
  /** The host whose connection pool placed it. */
  readonly pool?: string;
};

/** An open connection that has ended although its client still used it. */
export type Cut = { readonly atMs: number; readonly what: string; readonly isToDatabase?: boolean };

/** The connections that waited for a listener to accept them. Empty queues are not recorded. */
export type AcceptQueue = {
  readonly atMs: number;
  readonly host: string;
  readonly listener: string;
  readonly length: number;
};

/** The contents of the database, read after `atMs`. The balances of its accounts must add up to 0. */
export type Audit = {
  readonly atMs: number;
  readonly items: readonly string[];
  readonly accounts: number;
  readonly sum: number;
};
export const ACCOUNTS = 2000;

/** What a fault or an operation may do to the hosts that it hits. */
export type Effect = {
  /** The paths that must keep working at those hosts. */
  readonly keeps?: readonly Path[];
  /** The other hosts lose all contact with them. With a quorum, their tasks must be replaced. */
  readonly isSilent?: boolean;
  /** Their containers and traffic processes keep running, so no client may notice. */
  readonly isOnlyDaemon?: boolean;
  /** They boot again. */
  readonly reboots?: boolean;
  /** The operator has asked for it, so it is not listed as a problem. */
  readonly isPlanned?: boolean;
  /** Their tasks go to other hosts. */
  readonly drains?: boolean;
  /** Health checks may fail there. */
  readonly failsChecks?: boolean;
  /** Docker's disk stalls or fails, so any task there may hang or exit. */
  readonly breaksDisk?: boolean;
  /** For how long Skein waits by design before it calls this a failure. */
  readonly toleratedMs?: number;
};

/** It counts until its step has converged. */
export type Disturbance = Effect & {
  readonly startMs: number;
  /** When a fault ended. Its effects may last longer. */
  endMs?: number;
  readonly hosts: readonly string[];
  /** Nothing can replace a task or send an alert while that host is away. */
  readonly hitsOnlyManager?: boolean;
};

/** The hosts on which Docker ran a service's containers during a step. */
export type Placement = { readonly always: readonly string[]; readonly ever: readonly string[] };

/** What an operation changes. Two operations run together only if they change different things. */
export type Subject =
  | 'web'
  | 'single'
  | 'database'
  | 'nodes'
  | 'configs'
  | 'runs'
  | 'files'
  | 'writers'
  | 'app';

/** When a database's container started, and when Postgres logged that it accepts connections. */
export type DatabaseStart = {
  readonly host: string;
  readonly startedMs: number;
  readonly acceptsMs: number;
};

export type StepRecord = Span & {
  readonly text: string;
  readonly changes: readonly Subject[];
  /** The volume had automatic failover. */
  readonly isLeased?: boolean;
  /** When the cluster had converged for the last time. */
  readonly healedMs?: number | undefined;
  /** The codes that need a person even if the shop's visitors notice nothing. */
  readonly rightAlerts?: readonly string[];
  readonly disturbances: readonly Disturbance[];
  readonly placement: Readonly<Record<'web' | 'single' | 'db', Placement>>;
  /** The database that ran at the end, if it started during the step. */
  readonly newDatabase?: DatabaseStart | undefined;
  /** From the end of a fault until the managers that it hit responded, and until they had caught up with a leader. */
  readonly rejoin: { readonly respondMs: number; readonly followMs: number } | undefined;
};

export type ProblemList = {
  readonly atMs: number;
  readonly host: string;
  readonly problems: readonly {
    readonly code: string;
    readonly name: string;
    readonly reason: string;
    readonly command?: string;
    /** Its latest evidence is in the past. */
    readonly isPast?: boolean;
  }[];
};

/** Where the orders were after hosts had returned to their snapshots. */
export type Rewind = {
  readonly atMs: number;
  /** What the standby or a backup had before the hosts booted. */
  readonly held: readonly string[];
  /** What the database, or data that a problem names, had after further copies and backups. */
  readonly kept: readonly string[];
};

export type AlertMessage = JsonMessage & { readonly atMs: number };

/** What was wrong with a command's result, or with the cluster when it should have converged. */
export type Finding = {
  readonly atMs: number;
  readonly what: string;
  readonly wrong: readonly string[];
};

export type Observations = {
  readonly traits: readonly Trait[];
  readonly steps: StepRecord[];
  readonly samples: Sample[];
  readonly cuts: Cut[];
  /** Wrong bytes, and short bodies that were presented as complete. */
  corruptions: readonly Violation[];
  readonly acceptQueues: AcceptQueue[];
  readonly orders: Order[];
  readonly audits: Audit[];
  /** The periods whose writes a failover or restore has said that it discards, or that the database's snapshot lacks. */
  readonly statedLosses: (Span & {
    readonly isAutomatic?: boolean;
    readonly isSnapshot?: boolean;
  })[];
  readonly rewinds: Rewind[];
  /** The tasks that Skein has stopped as unhealthy, by ID. */
  readonly unhealthyTasks: Record<
    string,
    { readonly atMs: number; readonly service: string; readonly host: string }
  >;
  /** The periods in which the test made a task's health check fail. */
  readonly breakages: (Span & { readonly service: string; readonly isReplaced: boolean })[];
  /** The periods in which a service exhausted its host's memory, and how many processes the kernel killed. */
  readonly leaks: (Span & {
    readonly service: string;
    readonly skeinKills: number;
    readonly taskKills: number;
  })[];
  readonly measurements: string[];
  readonly problemLists: ProblemList[];
  /** The last list of each manager, at most two minutes after the last step. */
  readonly finalLists: ProblemList[];
  /** Codes that stay listed by design, because a command has reported that failure. */
  readonly reportedCodes: string[];
  /** The names of the objects that an alert with a short delay has sent. */
  readonly alerted: string[];
  /** The messages and heartbeats of an alert with the default settings. */
  readonly alerts: AlertMessage[];
  readonly results: Finding[];
  readonly convergence: Finding[];
};

export const noObservations = (traits: readonly Trait[] = []): Observations => ({
  traits,
  steps: [],
  samples: [],
  cuts: [],
  corruptions: [],
  acceptQueues: [],
  orders: [],
  audits: [],
  statedLosses: [],
  rewinds: [],
  unhealthyTasks: {},
  breakages: [],
  leaks: [],
  measurements: [],
  problemLists: [],
  finalLists: [],
  reportedCodes: [],
  alerted: [],
  alerts: [],
  results: [],
  convergence: [],
});

export type Violation = { readonly atMs: number; readonly text: string };

export const clockTime = (atMs: number): string => new Date(atMs).toISOString().slice(11, 21);
export const seconds = (ms: number): string => (ms / 1000).toFixed(1);
