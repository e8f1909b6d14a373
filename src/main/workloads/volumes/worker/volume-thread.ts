/** The main side of the volumes thread, which starts with the node's first job, backup or lease. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { abortedWith, Caller, Responder, threadStopped } from '../../../../shared/lanes/calls.ts';
import { identityMessage, type ThreadCredentials } from '../../../../shared/lanes/common.ts';
import {
  type FromVolumeThread,
  LEFTOVERS_DIRECTORY,
  type ToVolumeThread,
  type VolumeMainCalls,
  type VolumeThreadCalls,
  type VolumeThreadData,
} from '../../../../shared/lanes/volume-thread.ts';
import {
  ReportVolumeJobsRequest,
  type VolumeCaptures,
  type VolumeJob,
  VolumeJobList,
  VolumeJobStatus,
  VolumeJobStatusState,
} from '../../../../shared/wire/gen/volume_jobs.ts';
import type { Log } from '../../../log.ts';
import { workerEntry } from '../../../base/threads/entry.ts';
import { ThreadPool } from '../../../base/threads/thread-pool.ts';
import type { LeaseRequest } from '../../../../shared/model/data/volume-failover.ts';

/** Time to stop programs and unpause containers. */
const STOP_MS = 12_000;
/** A job that makes the thread crash, as by running out of memory, must not be repeated for ever. */
const CRASHES_MAX = 3;

export type VolumeThreadOptions = {
  readonly data: VolumeThreadData;
  readonly identity: () => ThreadCredentials;
  readonly imageEndpoint: () => Promise<string>;
  readonly onStatuses: () => void;
  /** Undefined on a node that keeps no leases. */
  readonly grant?: ((caller: string, request: LeaseRequest) => Promise<boolean>) | undefined;
  readonly log: Log;
};

export class VolumeThread {
  readonly #options: VolumeThreadOptions;
  readonly #calls = new Caller<VolumeThreadCalls>({ send: (message) => this.#send(message) }, () =>
    threadStopped('volumes'),
  );
  /** How often the thread has ended during a job, by the job's id. */
  readonly #crashes = new Map<string, number>();
  #pool: ThreadPool<ToVolumeThread, FromVolumeThread> | undefined;
  #jobs: readonly VolumeJob[] = [];
  #reported: ReadonlyMap<string, VolumeJobStatus> = new Map();
  #captures: readonly VolumeCaptures[] = [];
  #responder: Responder<VolumeMainCalls> | undefined;
  #servesLeases = false;
  #isStopped = false;

  constructor(options: VolumeThreadOptions) {
    this.#options = options;
  }

  /** Of all listed jobs. */
  get statuses(): readonly VolumeJobStatus[] {
    const failed = { state: VolumeJobStatusState.FAILED, error: 'the volumes thread crashed' };
    return this.#jobs.map(({ id }) =>
      this.#isGivenUp(id)
        ? VolumeJobStatus.create({ id, ...failed })
        : (this.#reported.get(id) ?? VolumeJobStatus.create({ id })),
    );
  }

  get captures(): readonly VolumeCaptures[] {
    return this.#captures;
  }

  /** Starts the thread if the last process has left something to undo, such as a paused container. */
  start(): void {
    const leftovers = join(this.#options.data.directory, LEFTOVERS_DIRECTORY);
    if (existsSync(leftovers) && readdirSync(leftovers).length > 0) this.#start();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#pool?.stop(STOP_MS);
  }

  /** Call when the identity has changed. */
  renew(): void {
    this.#send(identityMessage(this.#options.identity()));
  }

  setJobs(jobs: readonly VolumeJob[]): void {
    this.#jobs = jobs;
    for (const id of this.#crashes.keys()) {
      if (!jobs.some((job) => job.id === id)) this.#crashes.delete(id);
    }
    if (this.#pool !== undefined) this.#send(this.#jobsMessage());
    else if (jobs.length > 0) this.#start();
  }

  /** Calls the backup code. @throws RpcError if that fails or the thread ends */
  async request(method: string, payload: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
    signal.throwIfAborted();
    if (this.#pool === undefined) this.#start();
    return await this.#calls.call('backup', { method, payload }, { signal, awaitsHandler: true });
  }

  /** Starts the thread, through which other nodes ask this one for leases. */
  serveLeases(): void {
    this.#servesLeases = true;
    if (this.#pool === undefined) this.#start();
    else this.#send({ t: 'leases' });
  }

  askStandby(
    request: Parameters<VolumeThreadCalls['askStandby']>[0],
    options: { readonly signal: AbortSignal; readonly timeoutMs: number },
  ): Promise<boolean> {
    if (this.#pool === undefined) this.#start();
    return this.#calls.call('askStandby', request, options);
  }

  #isGivenUp(jobId: string): boolean {
    return (this.#crashes.get(jobId) ?? 0) >= CRASHES_MAX;
  }

  #send(message: ToVolumeThread): boolean {
    return this.#pool?.lane(0)?.send(message) ?? false;
  }

  #jobsMessage(): ToVolumeThread {
    const jobs = this.#jobs.filter(({ id }) => !this.#isGivenUp(id));
    return { t: 'jobs', message: VolumeJobList.encode({ jobs, measure: [], leaseVersions: [] }) };
  }

  #start(): void {
    if (this.#isStopped) return;
    const { data, log } = this.#options;
    this.#pool = new ThreadPool({
      name: 'volumes',
      entry: workerEntry('volumes'),
      threads: 1,
      log,
      data,
      onStart: (lane) => {
        lane.send(identityMessage(this.#options.identity()));
        lane.send(this.#jobsMessage());
        if (this.#servesLeases) lane.send({ t: 'leases' });
        this.#responder = new Responder<VolumeMainCalls>(
          lane,
          {
            grant: ({ caller, ...request }) => this.#options.grant?.(caller, request) ?? false,
            imageEndpoint: this.#options.imageEndpoint,
          },
          { failureOf: abortedWith },
        );
      },
      onMessages: (messages) => messages.forEach((message) => this.#handle(message)),
      onEnd: () => this.#onEnd(),
    });
    this.#pool.start().catch((error: unknown) => {
      log.error({ error }, 'cannot start the volumes thread; retrying with the next job');
      this.#pool = undefined;
      for (const { id } of this.#jobs) this.#crashes.set(id, CRASHES_MAX);
      this.#options.onStatuses();
    });
  }

  #onEnd(): void {
    this.#calls.failAll();
    if (this.#isStopped) return;
    for (const { id, state } of this.statuses) {
      if (state !== VolumeJobStatusState.RUNNING) continue;
      this.#crashes.set(id, (this.#crashes.get(id) ?? 0) + 1);
    }
    this.#options.onStatuses();
  }

  #handle(message: FromVolumeThread): void {
    if (message.t === 'reply') return this.#calls.receive(message);
    if (message.t === 'call') return this.#responder?.receive(message);
    const { jobs, captures } = ReportVolumeJobsRequest.decode(message.message);
    this.#captures = captures;
    this.#reported = new Map(jobs.map((status) => [status.id, status]));
    this.#options.onStatuses();
  }
}
