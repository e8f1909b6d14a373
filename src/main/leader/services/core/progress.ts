/** The progress of a service's tasks, for its dependents. Accumulated over many turns. */
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { supervisesFully } from '../../../../shared/model/container-supervision.ts';
import { hasHealthCheck } from '../../../../shared/model/readiness.ts';
import { taskCause } from '../../../../shared/model/task-cause.ts';
import { isServing } from '../../../../shared/model/task-condition.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../store/view.ts';
import { restartOf } from './restart.ts';
import type { SlotKey } from './ledger.ts';
import type { Rules } from './rules.ts';
import { gateOf, slotOf } from './survey.ts';
import { endedByItself, hasEnded, isDead, isWanted, newestFirst } from './tasks.ts';

/** The outcome of tasks that run to completion. */
export type Outcome =
  | { readonly kind: 'open' }
  | { readonly kind: 'completed' }
  /** No further attempt follows. */
  | { readonly kind: 'failed'; readonly err: string };

const { ANY } = RestartPolicyRestartCondition;

/** Whether a task that exits successfully is finished rather than restarted. */
export const runsToEnd = ({ spec }: Service, { isJob }: Pick<Rules, 'isJob'>): boolean =>
  isJob || (spec.task.restart?.condition ?? ANY) !== ANY;

/** A task with a health check is STARTING from just before its container starts until it is healthy. */
function hasStarted({ spec }: Service, row: TaskRow, node: Node | undefined): boolean {
  if (row.state !== TaskState.STARTING) return row.state > TaskState.STARTING;
  // The image's own check shows only when it keeps failing.
  if (!hasHealthCheck(spec)) return taskCause(row) === 'health-wait';
  // Only some nodes report the process of such a task.
  const isExact =
    hasComposeDefaults(row.shared().serviceAnnotations) &&
    node !== undefined &&
    supervisesFully(node);
  return !isExact || (row.status().runtimeStatus?.value.pid ?? 0) > 0;
}

export class Progress {
  /** Whether a task serves. */
  runs = false;
  /** Whether a task was started, healthy or not. */
  hasStarted = false;
  /** Whether a wanted task has not ended yet. */
  isBusy = false;
  readonly #rules: Rules;
  readonly #service: Service;
  readonly #done = new Set<SlotKey>();
  readonly #newest = new Map<SlotKey, TaskRow>();

  constructor(service: Service, rules: Rules) {
    this.#rules = rules;
    this.#service = service;
  }

  meet(row: TaskRow, node: Node | undefined): void {
    if (row.desiredState >= TaskState.REMOVE) return;
    const isFresh = this.#rules.isFresh(row, node);
    if (this.#rules.isJob && !isFresh) return;
    if (this.#isDropped(row, node)) return;
    const slot = slotOf(row, this.#rules);
    const known = this.#newest.get(slot);
    const isNewest = known === undefined || newestFirst([known, row])[0] === row;
    if (isNewest) this.#newest.set(slot, row);
    const isDone = isFresh && row.state === TaskState.COMPLETE;
    // A service that returns to an earlier spec still has that spec's old tasks. A job's are of another run.
    if (isDone && (isNewest || this.#rules.isJob)) this.#done.add(slot);
    else if (isNewest && !this.#rules.isJob) this.#done.delete(slot);
    if (!isWanted(row) || hasEnded(row)) return;
    this.isBusy = true;
    // Without the node: a task that is kept on an unreachable node still gets traffic.
    if (isServing(row, undefined)) this.runs = true;
    this.hasStarted ||= hasStarted(this.#service, row, node);
  }

  /** A global job does not wait for a node that is drained, down or removed. A failure with limited retries still counts. */
  #isDropped(row: TaskRow, node: Node | undefined): boolean {
    const rules = this.#rules;
    if (!rules.isJob || !rules.isGlobal || isWanted(row)) return false;
    if (endedByItself(row) && (row.shared().spec.restart?.maxAttempts ?? 0) > 0) return false;
    return ['closed', 'gone'].includes(gateOf(node, rules)) && restartOf([row], rules).again;
  }

  /** Slots that have not completed; their newest task decides whether they restart. */
  get unsure(): readonly SlotKey[] {
    return [...this.#newest.keys()].filter((slot) => !this.#done.has(slot));
  }

  /**
   * The overall outcome, once all tasks have been visited.
   *
   * @param failures the errors of the `unsure` slots that have failed permanently
   */
  outcome({ spec: { mode } }: Service, failures: readonly string[]): Outcome {
    const done = this.#done.size;
    if (this.isBusy || failures.length < this.unsure.length) return { kind: 'open' };
    const wanted = wantedOf(mode) ?? Math.max(1, done + failures.length);
    if (done >= wanted) return { kind: 'completed' };
    const [err] = failures;
    return err === undefined || done + failures.length < wanted
      ? { kind: 'open' }
      : { kind: 'failed', err };
  }
}

/** The desired number of slots; undefined for global modes. */
function wantedOf(mode: Service['spec']['mode']): number | undefined {
  if (mode?.case === 'replicated') return Number(mode.value.replicas);
  return mode?.case === 'replicatedJob' ? Number(mode.value.totalCompletions) : undefined;
}

/** The error of a permanently failed slot; undefined if a task is active or will follow. */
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
  // A dead node reports no end, and a schedule must not wait for one.
  if (!hasEnded(newest) && (isWanted(newest) || !isDead(nodeOf(newest)))) return undefined;
  return restartOf(present, rules).again ? undefined : newest.err || newest.message;
}
