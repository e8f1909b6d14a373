/** What a crowd's process and whoever started it say to each other. */
import type { Credentials } from '../../src/main/cluster/rpc/listener.ts';

/**
 * - `batched`: as a Skein worker, through its reporter.
 * - `engine`: as a Docker Engine, with a call for each status. A task's newer status replaces an unsent one.
 * - `each`: all five states of a start, with a call for each. That is the most that a Docker Engine sends.
 * - `last`: only the final state, in batches. No real worker reports so little, but it fills a large cluster quickly.
 */
export const REPORT_MODES = ['batched', 'engine', 'each', 'last'] as const;
export type ReportMode = (typeof REPORT_MODES)[number];

/** Whether a worker makes the calls of a Docker Engine, or also those of a Skein worker. */
export type WorkerKind = 'docker' | 'skein';

/** The streams on which a manager sends to a worker. All but the first three are Skein's feeds. */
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
  /** Of gRPC messages, without the frames of HTTP/2 and TLS. */
  readonly bytes: Partial<Record<Stream, number>>;
  /** When the last message came, by `clockMs`. */
  lastAtMs: number;
};

/** What one worker runs. */
export type Holdings = {
  readonly hostname: string;
  /** Running tasks, by service ID. */
  readonly counts: ReadonlyMap<string, number>;
  readonly addresses: readonly { readonly address: string; readonly isIngress: boolean }[];
  /** The healthy addresses in its network feed. Only the first Skein-like worker decodes that. */
  readonly known: readonly string[] | undefined;
};

/** How a worker reconnects. A Docker Engine has the same backoff as Skein's agent, but no reconnect window. */
export type ReturnMode = 'skein' | 'engine' | false;

/** How a worker becomes a member: by a join token, or with an identity that is made for it. */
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
      /** What a worker does when its session ends, which otherwise is a failure: opens another. */
      readonly returns: ReturnMode;
    }
  /** Counts from zero. */
  | { readonly t: 'reset' }
  /** Asks how long the heartbeats since the reset took. */
  | { readonly t: 'beats' }
  | { readonly t: 'traffic' }
  | { readonly t: 'holdings' }
  /** So many workers vanish: their connections are cut, and they do not come back. */
  | { readonly t: 'lose'; readonly count: number }
  /** So many running tasks exit with an error, of any service or of one. */
  | { readonly t: 'fail'; readonly count: number; readonly serviceId?: string }
  | { readonly t: 'leave' };

export type Counts = {
  /** Tasks heard of since the reset. */
  readonly assigned: number;
  /** Reports of RUNNING that the manager acknowledged. */
  readonly running: number;
  /** Reports of SHUTDOWN or FAILED that the manager acknowledged. */
  readonly ended: number;
  /** Tasks that the manager took away. */
  readonly removed: number;
  /** Calls of UpdateTaskStatus that were answered. */
  readonly calls: number;
  /** Attempts to open a session since the reset. */
  readonly tried: number;
  /** Sessions opened since the reset: registered, and told of the worker's tasks. */
  readonly opened: number;
  /** Sessions that stand now. */
  readonly sessions: number;
  /** Tasks held now. */
  readonly held: number;
};

export type FromCrowd =
  | { readonly t: 'joined' }
  | { readonly t: 'done' }
  | { readonly t: 'counts'; readonly counts: Counts }
  /** Milliseconds of each heartbeat, from the call to its answer. */
  | { readonly t: 'beats'; readonly ms: Float64Array }
  | { readonly t: 'traffic'; readonly workers: readonly Traffic[] }
  | { readonly t: 'holdings'; readonly workers: readonly Holdings[] }
  | { readonly t: 'failed'; readonly text: string };

/** A clock that all processes of this machine share, in milliseconds. */
export const clockMs = (): number => Number(process.hrtime.bigint()) / 1e6;
