/**
 * Writes nodes' task status reports to the store in batches.
 *
 * A report is acknowledged when it is queued. Nothing is lost with a manager, because a node
 * resends all statuses when it registers again. Only each task's last report in a window is
 * written, in shared transactions, which makes thousands of reports a second cheap. A state never
 * goes back (DSP10 to DSP12).
 */
import type { Timestamp } from '../../../shared/wire/gen/well-known.ts';
import { TaskState, type TaskStatus } from '../../../shared/wire/gen/types.ts';
import type { Cancel, Turns } from '../../base/kit/turns.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import { withGuardExplained } from '../../workloads/volumes/guard.ts';
import { MOVE_FAILED } from '../../../shared/model/placement/rebalance.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { exitLabelOf } from './waiting-exits.ts';
import { Traffic } from './traffic.ts';

export const STATUS_WRITER = {
  /** The batching window under light load. */
  windowMs: 20,
  /** This many calls in one window extend the batch by another window. */
  busyCalls: 32,
  /** A batch of this size amortizes its commit and is not extended. */
  enoughReports: 500,
  /** Maximum windows per batch: 100 ms, which SwarmKit always waits. */
  windowsMax: 5,
  /** A batch of this size is written immediately. */
  reportsMax: 10_000,
} as const;

export type Report = {
  readonly taskId: string;
  /** The task's `TaskRow.place` when the report arrived, which saves a lookup by ID. */
  readonly place: number;
  /** The reporting node. */
  readonly nodeId: string;
  readonly status: TaskStatus;
  /** When the node's session began. */
  readonly registeredMs?: number;
};

export type StatusWriterOptions = {
  readonly store: Store;
  readonly nowMs: () => number;
  readonly turns: Turns;
  /** This manager, for `applied_by`. */
  readonly nodeId: string;
  readonly onError: (error: unknown) => void;
};

export class StatusWriter {
  readonly #options: StatusWriterOptions;
  readonly #failures: Traffic;
  #reports = new Map<string, Report>();
  #timer: Cancel | undefined;
  /** How many batching windows the oldest queued report has waited. */
  #windows = 0;
  /** Calls in the current window. */
  #calls = 0;
  #writing: Promise<void> = Promise.resolve();

  constructor(options: StatusWriterOptions) {
    this.#options = options;
    this.#failures = new Traffic(options.turns.nowMs);
  }

  /** Queues one call's reports. Ignores a report with a lower state than the queued one. */
  report(reports: readonly Report[]): void {
    for (const report of reports) {
      const earlier = this.#reports.get(report.taskId);
      if (earlier !== undefined && earlier.status.state > report.status.state) continue;
      this.#reports.set(report.taskId, report);
    }
    if (this.#reports.size === 0) return;
    this.#calls += 1;
    if (this.#reports.size >= STATUS_WRITER.reportsMax || this.#isLoneFailure()) this.#flush();
    else this.#timer ??= this.#wait();
  }

  /**
   * A failure is a task's last report, and its replacement waits for it (DSP21). Other statuses must wait: a Docker Engine
   * reports an unhealthy container that exits with 0 as running just before the exit, and an update would continue on that.
   */
  #isLoneFailure(): boolean {
    if (this.#reports.size > 1) return false;
    const [report] = this.#reports.values();
    return report?.status.state === TaskState.FAILED && this.#failures.count();
  }

  #wait(): Cancel {
    return this.#options.turns.after(STATUS_WRITER.windowMs, this.#onWindow);
  }

  /** Ends a window, or extends it under load to make fewer, larger commits. */
  readonly #onWindow = (): void => {
    const { busyCalls, enoughReports, windowsMax } = STATUS_WRITER;
    this.#windows += 1;
    const isStream = this.#calls >= busyCalls && this.#reports.size < enoughReports;
    this.#calls = 0;
    if (isStream && this.#windows < windowsMax) this.#timer = this.#wait();
    else this.#flush();
  };

  #reset(): void {
    this.#timer?.();
    this.#timer = undefined;
    this.#windows = 0;
    this.#calls = 0;
  }

  #flush(): void {
    this.#reset();
    const reports = this.#reports;
    if (reports.size === 0) return;
    this.#reports = new Map();
    const { store, nodeId, nowMs, onError } = this.#options;
    const atMs = nowMs();
    const appliedAt = timestampOf(atMs);
    const written = store.batch(reports.values(), (tx, report) => {
      const { taskId, place, registeredMs = 0 } = report;
      const row = tx.tasks.get(taskId, place);
      if (row === undefined || row.nodeId !== report.nodeId) return;
      const status = withGuardExplained(tx, row, report.status);
      if (row.state > status.state) return;
      if (row.state === status.state && sameReport(row.status(), status)) return;
      const applied = { ...status, appliedBy: nodeId, appliedAt };
      const label = exitLabelOf(tx, row, status, { nowMs: atMs, registeredMs });
      if (label !== undefined) {
        const task = row.toTask();
        const labels = { ...task.annotations.labels, [label]: 'true' };
        tx.tasks.update({ ...task, status: applied, annotations: { ...task.annotations, labels } });
      } else tx.tasks.patch(taskId, { status: applied }, place);
    });
    this.#writing = Promise.all([this.#writing, written.catch(onError)]).then(() => undefined);
  }

  /** Resolves when all reports queued so far have been written or have failed. */
  async drain(): Promise<void> {
    this.#flush();
    await this.#writing;
  }

  /** Drops the queue when this manager stops leading. */
  stop(): void {
    this.#reset();
    this.#reports.clear();
  }
}

const sameTime = (a: Timestamp | undefined, b: Timestamp | undefined): boolean =>
  a?.seconds === b?.seconds && a?.nanos === b?.nanos;

/**
 * Whether a report repeats the stored status, as Docker Engines often do. Ignores text that the
 * leader added: restart details on an ended task, or a failed move on a running one.
 */
function sameReport(stored: TaskStatus, report: TaskStatus): boolean {
  const a = stored.runtimeStatus?.value;
  const b = report.runtimeStatus?.value;
  const hasEnded = stored.state > TaskState.RUNNING;
  return (
    sameTime(stored.timestamp, report.timestamp) &&
    (stored.message === report.message || hasEnded || stored.message.startsWith(MOVE_FAILED)) &&
    (stored.err === report.err || (hasEnded && report.err === '')) &&
    a?.containerId === b?.containerId &&
    a?.pid === b?.pid &&
    a?.exitCode === b?.exitCode &&
    (stored.portStatus?.ports.length ?? 0) === (report.portStatus?.ports.length ?? 0)
  );
}
