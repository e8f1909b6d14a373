/** The messages between a process of simulated workers (a *crowd*) and its parent. */
import type { Credentials } from '../../src/main/cluster/rpc/listener.ts';

/**
 * How a simulated worker reports task statuses:
 *
 * - `batched`: as a Skein worker, through its reporter.
 * - `engine`: as a Docker Engine, with a call for each status. A task's newer status replaces an unsent one.
 * - `each`: all five states of a start, with a call for each. That is the most that a Docker Engine sends.
 * - `last`: only the final state, in batches. No real worker reports so little, but it fills a large cluster quickly.
 */
export const REPORT_MODES = ['batched', 'engine', 'each', 'last'] as const;
export type ReportMode = (typeof REPORT_MODES)[number];

/** Whether a worker makes the calls of a Docker Engine, or also those of a Skein worker. */
export type WorkerKind = 'docker' | 'skein';

/**
 * The gRPC streams from a manager to a worker. The first three are SwarmKit's, and only Skein has
 * the others.
 */
export const STREAMS = [
  'assignments',
  'session',
  'logs',
  'networks',
  'ports',
  'neighbours',
  'routes',
  'volumes',
  'jobs',
] as const;
export type Stream = (typeof STREAMS)[number];

/** What one worker has received since the reset. */
export type Traffic = {
  /** Bytes of gRPC messages per stream, without HTTP/2 and TLS framing. */
  readonly bytes: Partial<Record<Stream, number>>;
  /** When the last message arrived, as a time of `clockMs`. */
  lastAtMs: number;
};

/** What one worker runs. */
export type Holdings = {
  readonly hostname: string;
  /** Running tasks, by service ID. */
  readonly counts: ReadonlyMap<string, number>;
  readonly addresses: readonly { readonly address: string; readonly isIngress: boolean }[];
  /**
   * The healthy task addresses in its network feed. Only the first Skein-like worker decodes that
   * feed.
   */
  readonly known: readonly string[] | undefined;
};

/**
 * How a worker reconnects: like Skein's agent, like a Docker Engine (the same backoff, but no
 * reconnect window), or not at all.
 */
export type ReturnMode = 'skein' | 'engine' | false;

/** How a worker joins the cluster: with a join token, or with credentials that are given to it. */
export type Membership =
  | { readonly by: 'token'; readonly token: string }
  | { readonly by: 'credentials'; readonly credentials: Credentials };

export type ToCrowd =
  | {
      readonly t: 'join';
      readonly address: string;
      readonly followers: readonly string[];
      readonly membership: Membership;
      /** The number of the first worker. */
      readonly first: number;
      readonly like: WorkerKind;
      readonly count: number;
      readonly report: ReportMode;
      /** How a worker reconnects when its session ends. With `false`, that end is a failure. */
      readonly returns: ReturnMode;
    }
  /** Resets the counters to zero. */
  | { readonly t: 'reset' }
  /** Asks how long the heartbeats since the reset took. */
  | { readonly t: 'beats' }
  | { readonly t: 'traffic' }
  | { readonly t: 'holdings' }
  /** Disconnects `count` workers permanently. */
  | { readonly t: 'lose'; readonly count: number }
  /** Makes `count` running tasks exit with an error, of any service or only of `serviceId`. */
  | { readonly t: 'fail'; readonly count: number; readonly serviceId?: string }
  | { readonly t: 'leave' };

export type Counts = {
  /** Tasks assigned to the workers since the reset. */
  readonly assigned: number;
  /** Reports of RUNNING that the manager acknowledged. */
  readonly running: number;
  /** Reports of SHUTDOWN or FAILED that the manager acknowledged. */
  readonly ended: number;
  /** Tasks that the manager removed from the workers. */
  readonly removed: number;
  /** Calls of UpdateTaskStatus that were answered. */
  readonly calls: number;
  /** Attempts to open a session since the reset. */
  readonly tried: number;
  /**
   * Sessions opened since the reset. A session counts once it has received its first assignments.
   */
  readonly opened: number;
  /** Sessions that are currently open. */
  readonly sessions: number;
  /** Tasks that the workers currently have. */
  readonly held: number;
};

export type FromCrowd =
  | { readonly t: 'joined' }
  | { readonly t: 'done' }
  | { readonly t: 'counts'; readonly counts: Counts }
  /** The round-trip time of each heartbeat, in milliseconds. */
  | { readonly t: 'beats'; readonly ms: Float64Array }
  | { readonly t: 'traffic'; readonly workers: readonly Traffic[] }
  | { readonly t: 'holdings'; readonly workers: readonly Holdings[] }
  | { readonly t: 'failed'; readonly text: string };

/** A clock that all processes of this machine share, in milliseconds. */
export const clockMs = (): number => Number(process.hrtime.bigint()) / 1e6;
