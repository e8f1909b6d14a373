/** Reads one task's log from its start to its end, across interruptions. */
import { backoffMs } from '../../../shared/kit/backoff.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import type { LogLine } from '../../../shared/model/monitoring/stored-lines.ts';
import type { LoggedTask } from '../../../shared/wire/gen/log_store.ts';
import { TemporaryError } from '../../../shared/host/tasks/errors.ts';
import type { LogFiles, LogFilesOptions } from './log-files.ts';
import type { Outcome, Source } from './sources.ts';
import { TaskLog } from './task-log.ts';

/** The pause before reading again doubles. A read that lasted longer than the maximum resets it. */
const RETRY = { firstMs: 100, maxMs: 5000 } as const;

const HURRIED_LINES = 1000;
/** A log is reported as unreadable after this many failed reads in quick succession. */
const FAILURES_MAX = 3;

export type FollowerOptions = Pick<LogFilesOptions, 'nowMs' | 'warn'> & {
  readonly task: LoggedTask;
  readonly source: Source;
  readonly files: LogFiles;
  readonly keepMs: () => number;
  readonly onLine: (line: LogLine) => void;
  readonly onLoss: (cause: string) => void;
};

export class Follower {
  readonly task: LoggedTask;
  /** Resolves when the log was read to its end, or after `stop`. Never rejects. */
  readonly done: Promise<void>;
  readonly #options: FollowerOptions;
  readonly #abort = new AbortController();
  #woken = Promise.withResolvers<void>();
  #log: TaskLog | undefined;
  #hasEnded: boolean;
  #isGone = false;
  #hasWarned = false;
  #failure: { readonly count: number; readonly cause: string; readonly atMs: number } | undefined;
  #isHurried = false;
  #reading: AbortController | undefined;

  constructor(options: FollowerOptions, hasEnded: boolean) {
    this.#options = options;
    this.task = options.task;
    this.#hasEnded = hasEnded;
    this.done = this.#run().catch((error: unknown) => this.#warn(error));
  }

  get pending(): readonly LogLine[] {
    return this.#log?.pending ?? [];
  }

  /** Why the log cannot be read, while reads keep failing. */
  get problem(): string | undefined {
    return this.#recentFailures >= FAILURES_MAX ? this.#failure?.cause : undefined;
  }

  /** A read that works does not end, so only the time shows that the failures are over. */
  get #recentFailures(): number {
    const { count = 0, atMs = 0 } = this.#failure ?? {};
    return performance.now() - atMs < 3 * RETRY.maxMs ? count : 0;
  }

  changed(hasEnded: boolean): void {
    this.#hasEnded ||= hasEnded;
    this.#wake();
  }

  /** Skips to the last lines. */
  hurry(): void {
    this.#isHurried = true;
    this.#reading?.abort();
    this.#wake();
  }

  /** Writes what was read. Unless the task is gone, a later follower resumes from there. */
  stop({ isGone }: { readonly isGone: boolean }): void {
    this.#isGone = isGone;
    this.#abort.abort();
    this.#wake();
  }

  readonly #wake = (): void => {
    this.#woken.resolve();
    this.#woken = Promise.withResolvers();
  };

  async #run(): Promise<void> {
    const { task, files, keepMs, nowMs, onLine, onLoss } = this.#options;
    const last = await files.lastBlock(task);
    if (last?.hasEnded === true) return;
    const write = (block: Parameters<LogFiles['append']>[0]) => files.append(block, keepMs());
    const log = (this.#log = new TaskLog({ task, last, write, onLine, onLoss }));
    const outcome = await this.#follow(log);
    if (outcome.is === 'complete') log.end((outcome.endedMs || nowMs()) * 1000);
    else if (log.hasLines && (this.#isGone || outcome.is === 'absent')) log.end(nowMs() * 1000);
    else return log.flush();
    // The task's own log is about to be deleted.
    await files.sync(task.serviceId);
  }

  async #follow(log: TaskLog): Promise<Outcome> {
    const { signal } = this.#abort;
    const { nowMs } = this.#options;
    for (let retries = 0; !signal.aborted; retries += 1) {
      const [woken, hadEnded, beganMs] = [this.#woken.promise, this.#hasEnded, nowMs()];
      const outcome = await this.#read(log);
      if (signal.aborted) break;
      if (outcome.is !== 'interrupted' && (outcome.is !== 'absent' || hadEnded)) return outcome;
      if (nowMs() - beganMs > RETRY.maxMs) retries = 0;
      const timer = setTimeout(this.#wake, backoffMs(RETRY, retries));
      await woken;
      clearTimeout(timer);
    }
    return { is: 'interrupted' };
  }

  async #read(log: TaskLog): Promise<Outcome> {
    const { source, nowMs, keepMs } = this.#options;
    this.#reading = new AbortController();
    const signal = AbortSignal.any([this.#abort.signal, this.#reading.signal]);
    const [resumeMs, oldestMs] = [log.rewind(), nowMs() - keepMs()];
    if (this.#isHurried) log.expectGap('removed');
    else if (resumeMs > oldestMs) log.expectGap('gone');
    try {
      const outcome = await source({
        tail: this.#isHurried ? HURRIED_LINES : 'all',
        sinceMs: Math.max(resumeMs, oldestMs),
        hasEnded: () => this.#hasEnded,
        woken: () => this.#woken.promise,
        wake: this.#wake,
        take: (record) => log.take(record),
        gap: (gap) => log.gap(gap),
        signal,
      });
      return signal.aborted ? { is: 'interrupted' } : outcome;
    } catch (error) {
      // An outage of the engine is reported elsewhere, and once for all tasks.
      if (!signal.aborted && !isOutage(error)) this.#failed(error);
      return { is: 'interrupted' };
    }
  }

  #failed(error: unknown): void {
    this.#warn(error);
    const cause = `cannot read the log of ${this.task.slotName}: ${whyOf(error)}`;
    this.#failure = { count: this.#recentFailures + 1, cause, atMs: performance.now() };
    if (this.problem !== undefined) this.#options.onLoss(cause);
  }

  #warn(error: unknown): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const fields = { taskId: this.task.taskId, error: whyOf(error) };
    this.#options.warn(fields, "cannot read a task's log");
  }
}

const isOutage = (error: unknown): boolean =>
  error instanceof TemporaryError ||
  (error instanceof Error && 'code' in error && error.code === 'ECONNRESET');
