/** Decides whether one slot of a service has a problem. Pure: it reads the slot's tasks, their nodes and the time. */
import { serverRunMs } from '../../../../shared/model/services/default-restart.ts';
import type { ProblemCode } from '../../../../shared/model/monitoring/problems.ts';
import { stopGraceOf } from '../../../../shared/model/services/service-defaults.ts';
import { MOVE_FAILED } from '../../../../shared/model/placement/rebalance.ts';
import { hasEnded, isDrained, isLive, isWanted } from '../../../../shared/model/states.ts';
import { durationMs, millisOf } from '../../../../shared/model/time.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import { restartDelayMs, restartOf } from '../../../orchestration/leader/services/core/restart.ts';
import type { Rules } from '../../../orchestration/leader/services/core/rules.ts';
import { blockageOf } from '../../../orchestration/leader/services/core/stall.ts';
import {
  couldNotPrepare,
  hasFinished,
  lastReportMs,
  newestFirst,
  wasPlaced,
} from '../../../orchestration/leader/services/core/tasks.ts';
import { hasStarted } from '../../../orchestration/leader/volumes/evidence.ts';
import type { TaskRow } from '../../../cluster/store/view.ts';
import {
  failsHealthCheck,
  taskCause,
  wasInterrupted,
} from '../../../../shared/model/tasks/task-cause.ts';
import { isNodeOrEngineDown, isServing } from '../../../../shared/model/tasks/task-condition.ts';
import { RECENT_MS } from '../windows.ts';

/** How long a task may wait before that is a problem. */
const WAIT_MS = {
  /** For a node or an address, or for a dependency that cannot be met. */
  blocked: 5000,
  /** With an error from its node, or for a volume. */
  error: 30_000,
  /** For what a normal deploy waits for too: an image, a health check, another service, the previous task. */
  slow: 600_000,
} as const;

const LOOP = {
  /** A shorter run has failed even with exit code 0. */
  shortRunMs: 60_000,
  /** A loop is over when a task has run twice as long as the last one, within these bounds. */
  holdMinMs: 30_000,
  holdMaxMs: 600_000,
} as const;

export type Finding = {
  readonly code: ProblemCode;
  readonly sinceMs: number;
  /** When the slot began to serve again. Undefined while it does not. */
  readonly lastSeenMs?: number | undefined;
  /** The task that explains it. */
  readonly taskId: string;
  /** The down node that the slot's task is, or was, on. */
  readonly downNodeId?: string | undefined;
  readonly failure?: Failure;
};

/** Outlives the failed task, which a low history limit removes. */
type Failure = {
  readonly err: string;
  readonly atMs: number;
  /** How long the next task has to run until the problem is over; 0 after a first crash. */
  readonly holdMs: number;
  readonly isFinal: boolean;
  /** The task that followed it. */
  readonly nextId: string | undefined;
};

export type Verdict = {
  readonly finding?: Finding | undefined;
  /** A recent failure that is over. The next one continues it, also if the history limit has removed its task. */
  readonly recovered?: Finding | undefined;
  /** When the verdict changes if no task does. */
  readonly againMs?: number | undefined;
};

export type SlotState = {
  readonly rows: readonly TaskRow[];
  readonly rules: Rules;
  readonly nodeOf: (row: TaskRow) => Node | undefined;
  /** The service has a route or a published port, so its tasks are not meant to finish. */
  readonly isServer: boolean;
  /** Its Compose file has no `restart`, so it may be a server all the same. */
  readonly hasDefaultRestart: boolean;
  readonly hasHealthCheck: boolean;
  readonly previous: Finding | undefined;
  readonly nowMs: number;
};

/** The tasks of the version that the slot is trying to run, newest first. */
type Attempts = SlotState & { readonly head: TaskRow; readonly attempts: readonly TaskRow[] };

/** A task for which this is false cannot give a healthy slot a problem. */
export function isSuspect(row: TaskRow, isOnDownNode: boolean): boolean {
  if (row.desiredState >= TaskState.REMOVE) return false;
  if (isOnDownNode || row.err !== '' || row.message.startsWith(MOVE_FAILED)) return true;
  return row.state !== TaskState.RUNNING && row.state !== TaskState.SHUTDOWN;
}

export function judgeSlot(state: SlotState): Verdict {
  const slot = attemptsOf(state);
  if (slot === undefined || (state.rules.isJob && state.rules.isStopped)) return {};
  const { head, rows, nodeOf, nowMs } = slot;
  const kept = rows.find(
    (row) =>
      isDrained(nodeOf(row)) && isServing(row, nodeOf(row)) && row.message.startsWith(MOVE_FAILED),
  );
  if (kept !== undefined) {
    const sinceMs = state.previous?.sinceMs ?? nowMs;
    return { finding: { code: 'move-failed', sinceMs, taskId: kept.id } };
  }
  const lost = onDownNode(slot);
  const wait = isLive(head) && lost?.taskId !== head.id ? waitOf(slot) : undefined;
  if (wait !== undefined && wait.dueMs <= nowMs) return { finding: wait.finding };
  const verdict = lost === undefined ? failureOf(slot) : { finding: lost };
  const nextMs = Math.min(verdict.againMs ?? Infinity, wait?.dueMs ?? Infinity);
  return { ...verdict, againMs: nextMs === Infinity ? undefined : nextMs };
}

function attemptsOf(state: SlotState): Attempts | undefined {
  const { rules, nodeOf } = state;
  const isFresh = (row: TaskRow): boolean => rules.isFresh(row, nodeOf(row));
  const rows = newestFirst(
    state.rows.filter(
      (row) => row.desiredState < TaskState.REMOVE && (!rules.isJob || isFresh(row)),
    ),
  );
  const [newest] = rows;
  if (newest === undefined) return undefined;
  const live = rows.find(isLive);
  // A task of the current spec that failed beside a running old one is what the slot is trying.
  const head = live === undefined || (isFresh(newest) && !isFresh(live)) ? newest : live;
  const older = rows.slice(rows.indexOf(head));
  const other = older.findIndex((row) => isFresh(row) !== isFresh(head));
  return { ...state, rows, head, attempts: other === -1 ? older : older.slice(0, other) };
}

function onDownNode({ rows, nodeOf }: Attempts): Finding | undefined {
  const row = rows.find(
    (each) => isLive(each) && wasPlaced(each) && isNodeOrEngineDown(nodeOf(each)),
  );
  if (row === undefined) return undefined;
  // The description takes the time from the node.
  return { code: 'node-down', sinceMs: Infinity, taskId: row.id, downNodeId: row.nodeId };
}

/** When a task could start at the earliest. */
const startableMs = (row: TaskRow, before: TaskRow | undefined): number =>
  before === undefined || !hasEnded(before)
    ? row.createdAtMs
    : Math.max(row.createdAtMs, lastReportMs(before) + restartDelayMs(before));

type Wait = { readonly finding: Finding; readonly dueMs: number };

/** What the slot's task waits for, and when that becomes a problem. */
function waitOf(slot: Attempts): Wait | undefined {
  const { head, attempts, rows, nodeOf, previous } = slot;
  if (serves(head) && head.err === '') return undefined;
  const [, before] = attempts;
  const isLeftBehind =
    before !== undefined && !hasEnded(before) && isNodeOrEngineDown(nodeOf(before));
  const wait = (code: ProblemCode, sinceMs: number, graceMs: number): Wait => ({
    finding: {
      code,
      sinceMs,
      taskId: head.id,
      downNodeId: isLeftBehind ? before.nodeId : undefined,
    },
    // A new error text does not begin the grace period again.
    dueMs: previous?.code === code && previous.taskId === head.id ? 0 : sinceMs + graceMs,
  });
  const blockage = blockageOf(rows.slice(rows.indexOf(head)), nodeOf);
  if (blockage !== undefined) {
    const code = blockage.lacks === 'allocation' ? 'no-address' : 'unplaced';
    return wait(code, blockage.sinceMs, WAIT_MS.blocked);
  }
  const graceMs = graceOf(slot);
  if (graceMs === WAIT_MS.slow)
    return wait('waiting', startableMs(head, before), graceMs + stopMsOf(rows));
  const code = failsHealthCheck(head) ? 'unhealthy' : 'waiting';
  return wait(code, Math.max(head.createdAtMs, lastReportMs(head)), graceMs);
}

/** The grace period of the slot's task that is stopping, or 0. */
function stopMsOf(rows: readonly TaskRow[]): number {
  const row = rows.find((each) => !isWanted(each) && each.state === TaskState.RUNNING);
  return row === undefined ? 0 : durationMs(stopGraceOf(row.shared().spec));
}

const serves = (row: TaskRow): boolean => isServing(row, undefined);

function graceOf({ head, rows, nodeOf }: Attempts): number {
  if (head.err === '' || !wasPlaced(head)) return WAIT_MS.slow;
  const cause = taskCause(head);
  if (cause === 'dependency-failed') return WAIT_MS.blocked;
  // A deploy creates a missing service in a moment, so a blocked dependency gets the time of an error.
  if (cause === 'dependency-pending') return WAIT_MS.slow;
  if ((cause === 'port-wait' || cause === 'health-wait') && rows.some(serves)) return WAIT_MS.slow;
  const isStopping = (row: TaskRow): boolean =>
    !isWanted(row) && wasPlaced(row) && !hasEnded(row) && !isNodeOrEngineDown(nodeOf(row));
  const awaitsVolume =
    cause === 'volume-wait' || cause === 'directory-wait' || cause === 'volume-operation';
  return awaitsVolume && rows.some(isStopping) ? WAIT_MS.slow : WAIT_MS.error;
}

function codeOfFailure(row: TaskRow): ProblemCode {
  const cause = taskCause(row);
  if (row.state === TaskState.REJECTED) return cause === 'image-unavailable' ? 'image' : 'rejected';
  if (cause === 'start-timeout' || cause === 'health-timeout') return 'unhealthy';
  return cause === 'out-of-memory' || cause === 'unhealthy' ? cause : 'crashing';
}

const ranMs = (row: TaskRow, before: TaskRow | undefined): number =>
  lastReportMs(row) - startableMs(row, before);

/** Exit code 0 counts if it comes at once, unless a long restart delay shows that the task is periodic. */
function countsAsFailure(row: TaskRow, before: TaskRow | undefined, rules: Rules): boolean {
  const { isJob } = rules;
  if (wasInterrupted(row)) return isJob && !restartOf([row], rules).again;
  if (row.state === TaskState.FAILED || couldNotPrepare(row)) return true;
  if (row.state !== TaskState.COMPLETE || isJob || hasFinished(row)) return false;
  return restartDelayMs(row) < LOOP.shortRunMs && ranMs(row, before) < LOOP.shortRunMs;
}

/** The last failure, for as long as the slot has not recovered from it. */
function failureOf(slot: Attempts): Verdict {
  const { head, attempts, rules, previous, nowMs } = slot;
  if (!isLive(head) && !countsAsFailure(head, attempts[1], rules))
    return { finding: stoppedOf(slot) };
  const isRemembered =
    isLive(head) && attempts.length === 1 && previous?.failure?.nextId === head.id;
  const finding = isRemembered ? previous : lastFailure(slot);
  if (finding?.failure === undefined || !isLive(head)) return { finding };
  const wasRejected = finding.code === 'image' || finding.code === 'rejected';
  if (wasRejected) return head.state < TaskState.READY ? { finding } : {};
  if (head.state < TaskState.RUNNING) return { finding };
  const { atMs, holdMs } = finding.failure;
  if (nowMs >= atMs + RECENT_MS) return {};
  // A later status of the running task, as after a pause, is no new evidence.
  const knownMs = previous?.taskId === finding.taskId ? previous.lastSeenMs : undefined;
  const past = { ...finding, lastSeenMs: knownMs ?? lastReportMs(head) };
  const endMs = past.lastSeenMs + holdMs;
  return holdMs > 0 && endMs > nowMs
    ? { finding: past, againMs: endMs }
    : { recovered: past, againMs: atMs + RECENT_MS };
}

function lastFailure({ head, attempts, rules, previous }: Attempts): Finding | undefined {
  const ended = isLive(head) ? attempts.slice(1) : attempts;
  const end = ended.findIndex((row, at) => !countsAsFailure(row, ended[at + 1], rules));
  const failed = end === -1 ? ended : ended.slice(0, end);
  const [last] = failed;
  if (last === undefined) return undefined;
  const series = seriesOf(failed.filter((row) => couldNotPrepare(row) === couldNotPrepare(last)));
  const isKnown = ({ id }: TaskRow): boolean =>
    id === previous?.taskId || id === previous?.failure?.nextId;
  const known = previous?.failure !== undefined && series.some(isKnown) ? previous : undefined;
  const isLoop =
    series.length > 1 ||
    (known !== undefined && (known.taskId !== last.id || known.failure?.holdMs !== 0));
  const holdMs = isLoop ? holdMsOf(ranMs(last, ended[1])) : 0;
  const isFinal = !isLive(head) && !restartOf(attempts, rules).again;
  const nextId = isLive(head) ? head.id : undefined;
  return {
    code: isFinal && rules.isJob ? 'job-failed' : codeOfFailure(last),
    sinceMs: Math.min(...series.map(lastReportMs), known?.sinceMs ?? Infinity),
    taskId: last.id,
    failure: { err: last.err, atMs: lastReportMs(last), holdMs, isFinal, nextId },
  };
}

/** Of failures, newest first, those that are one problem: no long run lies between them. */
function seriesOf(failed: readonly TaskRow[]): readonly TaskRow[] {
  const first = failed.findIndex((row, at) => ranMs(row, failed[at + 1]) >= RECENT_MS);
  return first === -1 ? failed : failed.slice(0, first + 1);
}

const holdMsOf = (runMs: number): number =>
  Math.min(Math.max(2 * runMs, LOOP.holdMinMs), LOOP.holdMaxMs);

/** Earlier tasks count too, or a server's exit soon after each deploy or reboot would go unreported (MNG15). */
function ranLikeServer({ head, attempts, rows, hasHealthCheck }: Attempts): boolean {
  if (ranMs(head, attempts[1]) >= serverRunMs(hasHealthCheck)) return true;
  return rows.some((next, at) => {
    const row = rows[at + 1];
    if (row === undefined || !hasStarted(row)) return false;
    // A lost node reports the end of its task late, or never.
    const endMs = Math.min(next.createdAtMs, hasEnded(row) ? lastReportMs(row) : Infinity);
    return endMs - row.createdAtMs >= serverRunMs(false);
  });
}

/** A task that did not fail, and that its restart policy does not replace although the service wants one. */
function stoppedOf(slot: Attempts): Finding | undefined {
  const { head, attempts, rules } = slot;
  const isServer = slot.isServer || (slot.hasDefaultRestart && ranLikeServer(slot));
  const isDone = rules.isJob ? head.state === TaskState.COMPLETE : hasFinished(head) && !isServer;
  if (isDone || restartOf(attempts, rules).again) return undefined;
  return {
    code: rules.isJob ? 'job-failed' : 'stopped',
    // The last status of a task that was told to stop is that of its start.
    sinceMs: hasEnded(head) ? lastReportMs(head) : millisOf(head.toTask().meta.updatedAt),
    taskId: head.id,
  };
}
