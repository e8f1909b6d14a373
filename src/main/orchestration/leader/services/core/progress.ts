/**
 * Summarizes whether a service's tasks have started, are healthy or have completed, for the
 * services that depend on it. Tasks are added over several event-loop iterations.
 */
import { hasComposeDefaults } from '../../../../../shared/model/compose-defaults.ts';
import { supervisesFully } from '../../../../../shared/model/services/container-supervision.ts';
import { hasHealthCheck } from '../../../../../shared/model/readiness.ts';
import { runOutcome, RunSlots } from '../../../../../shared/model/services/run-outcome.ts';
import { hasEnded, isDead, isWanted } from '../../../../../shared/model/states.ts';
import { FINAL_FAILURE_LABEL } from '../../../../../shared/model/services/default-restart.ts';
import { hasStartedLate, taskCause } from '../../../../../shared/model/tasks/task-cause.ts';
import { isServing } from '../../../../../shared/model/tasks/task-condition.ts';
import type { Node, Service } from '../../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';
import { restartOf } from './restart.ts';
import type { SlotKey } from './ledger.ts';
import type { Rules } from './rules.ts';
import { gateOf } from './survey.ts';
import { endedByItself, newestFirst } from './tasks.ts';

/** The outcome of tasks that run to completion. */
export type Outcome =
  | { readonly kind: 'open' }
  | { readonly kind: 'completed' }
  /** A slot has failed, and will not be retried. */
  | { readonly kind: 'failed'; readonly err: string };

/**
 * Whether a task's container has started, healthy or not. The state alone does not show that: with
 * a health check, a task is STARTING from just before its container starts until it is healthy.
 */
function countsAsStarted({ spec }: Service, row: TaskRow, node: Node | undefined): boolean {
  if (row.state !== TaskState.STARTING) return row.state > TaskState.STARTING;
  // The spec has no health check, but the image may have one. Only the cause `health-wait` then
  // shows that the container runs and is not healthy yet.
  if (!hasHealthCheck(spec)) return taskCause(row) === 'health-wait';
  // The process ID shows that the container has started, but only some nodes report it while the
  // task is STARTING.
  const isExact =
    hasComposeDefaults(row.shared().serviceAnnotations) &&
    node !== undefined &&
    supervisesFully(node);
  return !isExact || (row.status().runtimeStatus?.value.pid ?? 0) > 0;
}

export class Progress {
  /** Whether any task serves, and has passed its health check. */
  runs = false;
  /** Whether any task has started, healthy or not. */
  hasStarted = false;
  /** Whether any task that is meant to run has not ended yet. */
  isBusy = false;
  readonly #rules: Rules;
  readonly #service: Service;
  readonly #slots: RunSlots;

  constructor(service: Service, rules: Rules) {
    this.#rules = rules;
    this.#service = service;
    this.#slots = new RunSlots(service.spec);
  }

  meet(row: TaskRow, node: Node | undefined): void {
    if (row.desiredState >= TaskState.REMOVE) return;
    const isFresh = this.#rules.isFresh(row, node);
    if (this.#rules.isJob && !isFresh) return;
    if (this.#isDropped(row, node)) return;
    this.#slots.add(row, isFresh);
    // A task that failed permanently counts as started, because Docker Compose would
    // start its dependents too.
    this.hasStarted ||= isFresh && row.label(FINAL_FAILURE_LABEL) !== undefined;
    if (!isWanted(row) || hasEnded(row)) return;
    this.isBusy = true;
    // Ignore the node's state here: a task that is kept on an unreachable node still gets traffic.
    if (isServing(row, undefined) && !hasStartedLate(row)) this.runs = true;
    this.hasStarted ||= countsAsStarted(this.#service, row, node);
  }

  /**
   * Whether a global job ignores this task because its node is drained, down or removed. A task
   * that ended on its own is never ignored if the job has `max_attempts`.
   */
  #isDropped(row: TaskRow, node: Node | undefined): boolean {
    const rules = this.#rules;
    if (!rules.isJob || !rules.isGlobal || isWanted(row)) return false;
    if (endedByItself(row) && (row.shared().spec.restart?.maxAttempts ?? 0) > 0) return false;
    return ['closed', 'gone'].includes(gateOf(node, rules)) && restartOf([row], rules).again;
  }

  /** The slots that have not completed. Each may yet be restarted, or have failed permanently. */
  get unsure(): readonly SlotKey[] {
    return [...this.#slots.unfinished];
  }

  /**
   * The overall outcome, once all tasks have been visited.
   *
   * @param failures the errors of those slots in `unsure` that have failed permanently
   */
  outcome(failures: readonly string[]): Outcome {
    const unfinished = this.#slots.unfinished.size;
    if (this.isBusy || failures.length < unfinished) return { kind: 'open' };
    const counts = { completed: this.#slots.completed.size, unfinished, failed: failures.length };
    const kind = runOutcome(this.#service.spec, counts);
    return kind === 'failed' ? { kind, err: failures[0] ?? '' } : { kind };
  }
}

/**
 * Returns the error of a slot that has failed permanently. Returns undefined if the slot has an
 * active task, or will get another.
 */
export function failureOf(
  rows: readonly TaskRow[],
  rules: Rules,
  nodeOf: (row: TaskRow) => Node | undefined,
): string | undefined {
  const present = newestFirst(rows.filter((row) => row.desiredState < TaskState.REMOVE)).filter(
    (row) => !rules.isJob || rules.isFresh(row, nodeOf(row)),
  );
  const [newest] = present;
  if (newest === undefined || !rules.isFresh(newest, nodeOf(newest))) return undefined;
  // A task on a dead node counts as ended: that node will never report it, and a scheduled job must
  // not wait forever.
  if (!hasEnded(newest) && (isWanted(newest) || !isDead(nodeOf(newest)))) return undefined;
  return restartOf(present, rules).again ? undefined : newest.err || newest.message;
}
