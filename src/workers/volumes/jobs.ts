/** Runs the jobs that the leader lists: starts new ones, cancels those that are gone, and reports all. */
import { whyOf } from '../../shared/kit/why.ts';
import {
  type VolumeJob,
  VolumeJobStatus,
  VolumeJobStatusState,
  type VolumeBytes,
  VolumeProgress,
} from '../../shared/wire/gen/volume_jobs.ts';
import type { VolumeLog } from './tools.ts';

const PROGRESS_EVERY_MS = 1000;

export type RunningJob = {
  readonly job: VolumeJob;
  /** Aborts when the job is no longer listed, also after its end. */
  readonly signal: AbortSignal;
  readonly onProgress: (progress: Partial<VolumeProgress>, recordId?: string) => void;
};

export type JobResult = Partial<
  Pick<VolumeJobStatus, 'filled' | 'capturedAt' | 'changedIds' | 'spares'>
>;

export type JobsOptions = {
  readonly run: (running: RunningJob) => Promise<JobResult>;
  readonly onStatuses: (statuses: readonly VolumeJobStatus[]) => void;
  readonly log: VolumeLog;
};

type Listed = { readonly abort: AbortController; status: VolumeJobStatus };

export class Jobs {
  readonly #options: JobsOptions;
  readonly #listed = new Map<string, Listed>();
  readonly #unlisted = new Map<string, VolumeJobStatus>();
  readonly #running = new Set<Promise<void>>();
  #progressTimer: NodeJS.Timeout | undefined;

  constructor(options: JobsOptions) {
    this.#options = options;
  }

  set(jobs: readonly VolumeJob[]): void {
    const ids = new Set(jobs.map(({ id }) => id));
    for (const [id, { abort }] of this.#listed) {
      if (ids.has(id)) continue;
      this.#listed.delete(id);
      abort.abort(new Error('the job was cancelled'));
    }
    for (const job of jobs) {
      if (this.#listed.has(job.id)) continue;
      const listed = {
        abort: new AbortController(),
        status: VolumeJobStatus.create({ id: job.id }),
      };
      this.#listed.set(job.id, listed);
      const running = this.#run(job, listed).finally(() => this.#running.delete(running));
      this.#running.add(running);
    }
    this.#report();
  }

  /** Reports the progress of work that the leader has asked for in a call. Undefined ends that. */
  show(id: string, progress: VolumeBytes | undefined): void {
    if (progress === undefined) this.#unlisted.delete(id);
    else this.#unlisted.set(id, VolumeJobStatus.create({ id, progress }));
    this.#report();
  }

  /** Cancels the jobs without reporting it: the next thread repeats them. */
  async close(): Promise<void> {
    clearTimeout(this.#progressTimer);
    for (const { abort } of this.#listed.values()) abort.abort(new Error('the node is stopping'));
    await Promise.all(this.#running);
  }

  async #run(job: VolumeJob, listed: Listed): Promise<void> {
    const { run, log } = this.#options;
    const { signal } = listed.abort;
    const startMs = performance.now();
    const fields = () => ({
      job: job.id,
      work: job.work?.case,
      volumes: job.volumes.map(({ name }) => name),
      ms: Math.round(performance.now() - startMs),
    });
    const onProgress: RunningJob['onProgress'] = (now, recordId) => {
      const before = listed.status.progress;
      const volumes = {
        ...(before?.pass === now.pass && before?.volumes),
        ...(recordId && { [recordId]: now }),
      };
      const progress = VolumeProgress.create({ ...now, volumes });
      listed.status = { ...listed.status, progress };
      if (signal.aborted) return;
      this.#progressTimer ??= setTimeout(() => this.#report(), PROGRESS_EVERY_MS);
    };
    try {
      const result = await run({ job, signal, onProgress });
      listed.status = { ...listed.status, ...result, state: VolumeJobStatusState.DONE };
      log('info', 'finished a volume job', fields());
    } catch (cause) {
      if (signal.aborted) return;
      const error = whyOf(cause);
      listed.status = { ...listed.status, state: VolumeJobStatusState.FAILED, error };
      log('warn', 'a volume job failed', { ...fields(), error });
    }
    if (!signal.aborted) this.#report();
  }

  #report(): void {
    clearTimeout(this.#progressTimer);
    this.#progressTimer = undefined;
    const statuses = Array.from(this.#listed.values(), ({ status }) => status);
    this.#options.onStatuses([...statuses, ...this.#unlisted.values()]);
  }
}
