/**
 * The leader's `VolumeJobs` service. It sends each node the jobs that the committed records give it, and
 * keeps the nodes' reports in memory; they report again to each new leader.
 */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import type { Env } from '../../../../shared/kit/env.ts';
import { REPORTED_VOLUMES_MAX } from '../../../../shared/lanes/volumes.ts';
import { homeKey } from '../../../../shared/model/data/volume-index.ts';
import { mayHaveVolumes } from '../../../../shared/model/data/volumes.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import {
  type HeldCopy,
  type ReportVolumeJobsRequest,
  type VolumeAbilities,
  type VolumeCaptures,
  type VolumeJobList,
  VolumeJobStatus,
  VolumeJobStatusState,
} from '../../../../shared/wire/gen/volume_jobs.ts';
import { Feed } from '../../../cluster/link/feed.ts';
import { implement, type Implementation, type Sink } from '../../../cluster/rpc/service.ts';
import { IGNORE_TASKS } from '../../../cluster/store/interest.ts';
import type { Change, Store } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { backupStates } from '../backup-state.ts';
import { copyHistories, volumeDiscards, volumeRecords } from '../stored.ts';
import { type JobSecrets, leaseVersions, listJobs, type NodeJob } from './jobs.ts';
import { hurryCopies } from './last-copies.ts';
import { hostDate } from '../../../../shared/model/host-time.ts';

/** A job's status, and since when the leader has known its state. */
export type KnownStatus = VolumeJobStatus & { readonly sinceMs: number };

/** What the leader's controllers know about the nodes' work on volumes. */
export type JobReports = {
  /** Undefined unless the node is connected and has reported. */
  readonly abilitiesOf: (nodeId: string) => VolumeAbilities | undefined;
  /** For how long the node has been without abilities since it connected or disconnected, or this leader began. */
  readonly silentMs: (nodeId: string) => number;
  /** In bytes. The node's inventory has newer sizes, but only of small volumes on Skein workers. */
  readonly sizeOf: (nodeId: string, name: string) => number | undefined;
  readonly capturesOf: (nodeId: string, recordId: string) => VolumeCaptures | undefined;
  /** Undefined if the node has not reported to this leader. */
  readonly copiesOf: (nodeId: string) => readonly HeldCopy[] | undefined;
  readonly statusOf: (nodeId: string, jobId: string) => KnownStatus | undefined;
  /** Calls the listener when a node has connected, or its copies or the state of a job have changed. Returns how to stop. */
  readonly watch: (listener: (hasCopies: boolean) => void) => () => void;
};

/** For a leader that no node reports to. */
export const NO_REPORTS: JobReports = {
  abilitiesOf: () => undefined,
  silentMs: () => Infinity,
  sizeOf: () => undefined,
  capturesOf: () => undefined,
  copiesOf: () => undefined,
  statusOf: () => undefined,
  watch: () => () => undefined,
};

/** Jobs in one report. */
const JOBS_MAX = 10_000;
/** Errors go into records. */
const ERROR_LENGTH_MAX = 500;

type Report = {
  readonly abilities: VolumeAbilities | undefined;
  readonly jobs: ReadonlyMap<string, KnownStatus>;
  readonly sizes: ReadonlyMap<string, number>;
  readonly copies: readonly HeldCopy[];
  /** By record id. */
  readonly captures: ReadonlyMap<string, VolumeCaptures>;
};

/** What the store asks of the nodes, by node ID. */
type Orders = {
  readonly jobs: ReadonlyMap<string, readonly NodeJob[]>;
  readonly leases: ReadonlyMap<string, readonly string[]>;
  /** The nodes that have any of these. */
  readonly nodeIds: readonly string[];
};

function ordersIn(view: View, secrets: JobSecrets): Orders {
  const jobs = Map.groupBy(listJobs(view, secrets), ({ nodeId }) => nodeId);
  const leases = leaseVersions(view);
  return { jobs, leases, nodeIds: [...jobs.keys(), ...leases.keys()] };
}

/** The node that measures the volume, and the one that did before the change. */
function homesIn(change: Change): readonly string[] {
  if (change.kind !== 'resource') return [];
  const versions = change.action === 'update' ? [change.old, change.object] : [change.object];
  return volumeRecords.among(versions).flatMap(({ home }) => home?.nodeId ?? []);
}

const affectsJobs = (change: Change): boolean =>
  (change.kind === 'service' && mayHaveVolumes(change.object.spec)) ||
  (volumeRecords.of(change) ??
    volumeDiscards.of(change) ??
    copyHistories.of(change) ??
    backupStates.of(change)?.value.drill) !== undefined;

/** Its fields go into records and commands. */
const isWellFormed = ({ name, directory, capturedAt, stamp }: HeldCopy): boolean =>
  /^\w[\w.-]{0,254} [\w-]{1,64} \w{0,64}$/.test(`${name} ${directory} ${stamp?.nodeId ?? ''}`) &&
  Math.max(
    stamp?.number ?? 0,
    ...[capturedAt, stamp?.startedAt].map((at) => Math.abs(hostDate(at).getTime())),
  ) <
    2 ** 47;

export type JobBoardOptions = JobSecrets & { readonly store: Store; readonly env: Env };

export class JobBoard implements JobReports {
  readonly implementation: Implementation;
  readonly #options: JobBoardOptions;
  readonly #feed = new Feed<VolumeJobList>();
  readonly #reports = new Map<string, Report>();
  readonly #silentSinceMs = new Map<string, number>();
  readonly #listeners = new Set<(hasCopies: boolean) => void>();
  /** Undefined when the store has changed since they were listed. */
  #orders: Orders | undefined;
  /** Set while this manager leads. */
  #term: { readonly sinceMs: number } | undefined;

  constructor(options: JobBoardOptions) {
    this.#options = options;
    this.implementation = implement('VolumeJobs', {
      WatchJobs: (_request, { nodeId }, sink) => this.#watchJobs(nodeId, sink),
      ReportJobs: (request, { nodeId }) => {
        this.#report(nodeId, request);
        return {};
      },
      HurryCopies: async ({ since }, { nodeId }) => ({
        volumes: await options.store.update((tx) => hurryCopies(tx, nodeId, since)),
      }),
    });
  }

  start(): void {
    const { store, env } = this.#options;
    this.#feed.start(store.watch(({ changes }) => this.#onChanges(changes), IGNORE_TASKS));
    this.#term = { sinceMs: env.nowMs() };
    this.#orders = undefined;
  }

  stop(): void {
    this.#feed.stop();
    this.#term = undefined;
    this.#reports.clear();
    this.#silentSinceMs.clear();
  }

  readonly abilitiesOf = (nodeId: string): VolumeAbilities | undefined =>
    this.#feed.get(nodeId) ? this.#reports.get(nodeId)?.abilities : undefined;

  readonly setPool = (nodeId: string, pool: VolumeAbilities['pool']): void => {
    const report = this.#reports.get(nodeId);
    if (report?.abilities === undefined) return;
    this.#reports.set(nodeId, { ...report, abilities: { ...report.abilities, pool } });
    this.#notify();
  };

  readonly sizeOf = (nodeId: string, name: string): number | undefined =>
    this.#reports.get(nodeId)?.sizes.get(name);

  readonly capturesOf = (nodeId: string, recordId: string): VolumeCaptures | undefined =>
    this.#reports.get(nodeId)?.captures.get(recordId);

  readonly copiesOf = (nodeId: string): readonly HeldCopy[] | undefined =>
    this.#reports.get(nodeId)?.copies;

  readonly silentMs = (nodeId: string): number => {
    if (this.#term === undefined || this.abilitiesOf(nodeId) !== undefined) return 0;
    return this.#options.env.nowMs() - (this.#silentSinceMs.get(nodeId) ?? this.#term.sinceMs);
  };

  readonly statusOf = (nodeId: string, id: string): KnownStatus | undefined => {
    const reported = this.#reports.get(nodeId)?.jobs.get(id);
    if (reported !== undefined || this.#term === undefined) return reported;
    const error = this.#jobsOf(nodeId).find(({ job }) => job.id === id)?.error;
    if (error === undefined) return undefined;
    const status = VolumeJobStatus.create({ id, state: VolumeJobStatusState.FAILED, error });
    return { ...status, sinceMs: this.#term.sinceMs };
  };

  readonly watch = (listener: (hasCopies: boolean) => void): (() => void) => {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };

  #notify(hasCopies = false): void {
    for (const listener of this.#listeners) listener(hasCopies);
  }

  #onChanges(changes: readonly Change[]): void {
    for (const { kind, action, object } of changes) {
      if (kind !== 'node' || action !== 'remove') continue;
      this.#reports.delete(object.id);
      this.#silentSinceMs.delete(object.id);
    }
    if (changes.some(affectsJobs)) this.#renewOrders(changes);
  }

  /** Any Compose service may affect a job, but most nodes of a large cluster have none and need no wake. */
  #renewOrders(changes: readonly Change[]): void {
    const before = this.#orders;
    this.#orders = undefined;
    try {
      for (const nodeId of changes.flatMap(homesIn)) this.#feed.wake(nodeId);
      for (const orders of [before, this.#currentOrders()])
        for (const nodeId of orders?.nodeIds ?? []) this.#feed.wake(nodeId);
    } catch {
      // A commit must not fail. Each stream lists the jobs again, and ends with the error.
      this.#feed.wakeAll();
    }
  }

  #currentOrders(): Orders {
    return (this.#orders ??= this.#options.store.view((view) => ordersIn(view, this.#options)));
  }

  #jobsOf(nodeId: string): readonly NodeJob[] {
    return this.#currentOrders().jobs.get(nodeId) ?? [];
  }

  #report(nodeId: string, request: ReportVolumeJobsRequest): void {
    const { abilities, jobs, sizes, captures } = request;
    this.#feed.requireLeader();
    if (jobs.length > JOBS_MAX) {
      throw new RpcError(Code.INVALID_ARGUMENT, `cannot report more than ${JOBS_MAX} volume jobs`);
    }
    const before = this.#reports.get(nodeId);
    const nowMs = this.#options.env.nowMs();
    const copies = request.copies.filter(isWellFormed).slice(0, REPORTED_VOLUMES_MAX);
    let isNews = before?.abilities === undefined || !deepEqual(copies, before.copies);
    const statuses = jobs.map((job) => {
      const known = before?.jobs.get(job.id);
      const isSame = known?.state === job.state;
      isNews ||= !isSame;
      const error = job.error.slice(0, ERROR_LENGTH_MAX);
      return [job.id, { ...job, error, sinceMs: isSame ? known.sinceMs : nowMs }] as const;
    });
    this.#reports.set(nodeId, {
      abilities,
      copies,
      jobs: new Map(statuses),
      captures: new Map(
        captures.slice(0, REPORTED_VOLUMES_MAX).map((each) => [each.recordId, each]),
      ),
      sizes: new Map(sizes.slice(0, REPORTED_VOLUMES_MAX).map(({ name, bytes }) => [name, bytes])),
    });
    if (isNews) this.#notify(copies.length > 0);
  }

  #watchJobs(nodeId: string, sink: Sink<VolumeJobList>): Promise<void> {
    let sent: VolumeJobList | undefined;
    return this.#feed.serve(sink, {
      key: nodeId,
      next: () => {
        const jobs = this.#jobsOf(nodeId).flatMap(({ job, error }) =>
          error === undefined ? [job] : [],
        );
        const { leases } = this.#currentOrders();
        const names = this.#options.store
          .view((view) => volumeRecords.indexed(view, 'volume', homeKey(nodeId)))
          .map(({ value }) => value.name);
        const list = {
          jobs,
          measure: names.toSorted().slice(0, REPORTED_VOLUMES_MAX),
          leaseVersions: leases.get(nodeId)?.toSorted() ?? [],
        };
        return deepEqual(list, sent) ? [] : [(sent = list)];
      },
      onOpen: () => {
        // The node tries its programs before its first report, and a move should wait for that.
        this.#silentSinceMs.set(nodeId, this.#options.env.nowMs());
        this.#notify();
      },
      onClose: () => this.#silentSinceMs.set(nodeId, this.#options.env.nowMs()),
    });
  }
}
