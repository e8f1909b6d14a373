/**
 * A *move* replaces a running task with a task of the same spec on another node. A rebalance
 * chooses that node itself, and a drain leaves the choice to the scheduler (SVC95).
 *
 * The old task stops only when the new task has passed the monitor period. If the new task does not
 * get that far, it is removed, and the slot is as it was before. A drain also moves a task that must
 * stop first: that one stops once the new task is prepared, and so has its image.
 *
 * A move's only state is a label on the new task with the old task's ID, so a new leader can
 * continue it.
 */
import { storePullHint } from '../../../../../shared/model/images/stored-images.ts';
import { MOVED_FROM_LABEL } from '../../../../../shared/model/placement/rebalance.ts';
import type { Succession } from '../../../../../shared/model/services/succession.ts';
import { hasEnded, isDead, isWanted } from '../../../../../shared/model/states.ts';
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';
import { monitorEndsAtMs } from './monitor-period.ts';
import type { Rules } from './rules.ts';
import { findsNoNode, isLost, lastReportMs } from './tasks.ts';

/** How long a move's new task may take, from its creation, to get a node and to run. */
const DEADLINE_MS = { placed: 60_000, running: 600_000 } as const;

/** How long a drain keeps the old task while the new task waits for a node or a dependency. */
const DRAIN_WAIT_MS = { node: 10_000, dependency: 60_000 } as const;
/** How long a drain keeps a failed new task before it tries another. */
export const RETRY_MS = 5000;

/** A running task on a drained node that may stay until its replacement serves. */
export type Leaving = {
  readonly row: TaskRow;
  /** Whether it stops although its replacement fails, as a preview's task does. */
  readonly isExpendable: boolean;
  /**
   * Returns whether the replacement starts first, and which ports it must serve. Returns undefined
   * while the drain must wait: for the node to report the task's ports, or for another replica to
   * serve.
   */
  readonly order: () => Order | undefined;
  /** Why its host group cannot leave; empty while the group's images are being pulled. */
  readonly groupFailure?: string;
};

export type Order = { readonly startsFirst: boolean; readonly succession?: Succession | undefined };

export type Move = {
  readonly next: TaskRow;
  /** The task being replaced. Undefined if it was deleted or stopped before `next` was placed. */
  readonly old: TaskRow | undefined;
};

/**
 * Whether a replicated task has a node ID before it is ASSIGNED. That happens only to a task that a
 * rebalance created to move a replica.
 */
export const isPreassigned = (row: TaskRow): boolean =>
  row.slot > 0 && row.state < TaskState.ASSIGNED && row.nodeId !== '';

export const movedFromOf = (row: TaskRow): string | undefined => row.label(MOVED_FROM_LABEL);

/**
 * Finds a task of this replicated slot that is being moved to another node, and its replacement. To
 * save time, it decodes labels only if the tasks' states allow for a move.
 */
export function moveIn(rows: readonly TaskRow[]): Move | undefined {
  const wanted = rows.filter(isWanted);
  if (wanted.length < 2 && !wanted.some(isPreassigned)) return undefined;
  for (const next of wanted) {
    const oldId = movedFromOf(next);
    const old = wanted.find(({ id }) => id === oldId);
    if (oldId !== undefined && (old !== undefined || isPreassigned(next))) return { next, old };
  }
  return undefined;
}

/**
 * Finds a drain's move of a task that stops first. Its new task has no label, so that nothing starts
 * it beside the old one if the drain ends.
 */
export function stopFirstMoveIn(
  {
    rows,
    leaving,
    nodeOf,
  }: Pick<MoveContext, 'leaving' | 'nodeOf'> & { readonly rows: readonly TaskRow[] },
  rules: Rules,
): Move | undefined {
  const old = leaving?.row;
  if (old === undefined || !rules.isFresh(old, nodeOf(old))) return undefined;
  const next = rows.find((row) => row.desiredState === TaskState.READY);
  return next && { next, old };
}

export type MoveContext = {
  readonly rules: Rules;
  readonly nodeOf: (row: TaskRow) => Node | undefined;
  /** The dependency that a new task must wait for, as a message; empty if there is none. */
  readonly obstacle: string;
  readonly leaving?: Leaving | undefined;
  readonly stopsLater?: ((row: TaskRow) => boolean) | undefined;
  readonly ledSinceMs: number;
  readonly nowMs: number;
};

export type MoveStep =
  | { readonly kind: 'wait' | 'start' | 'finish' }
  /** `retry` is a drain's: it removes the new task too, but keeps the old one and tries again. */
  | { readonly kind: 'withdraw' | 'retry'; readonly cause: string };

export function nextStepOf({ next, old }: Move, context: MoveContext): MoveStep {
  const { rules, nodeOf, obstacle, leaving, ledSinceMs, nowMs } = context;
  const isDrain = old !== undefined && leaving?.row.id === old.id;
  const node = nodeOf(next);
  const failure = failureOf(next, context);
  if (isDrain && failure !== undefined) {
    const wasTried = next.nodeId !== '' && !leaving.isExpendable;
    if (wasTried && hasEnded(next) && nowMs < lastReportMs(next) + RETRY_MS)
      return { kind: 'wait' };
    if (wasTried || hasLostNode(next, node) || !rules.isFresh(next, node))
      return { kind: 'retry', cause: failure };
  }
  const cause = failure ?? (isDrain ? delayOf(next, context) : undefined);
  if (cause !== undefined) return { kind: 'withdraw', cause };
  const runs = next.state === TaskState.RUNNING;
  if (old === undefined || hasEnded(old) || (isLost(nodeOf(old)) && !isDrain)) {
    return runs ? { kind: 'finish' } : { kind: 'withdraw', cause: 'the old task was lost first' };
  }
  if (!rules.isFresh(old, nodeOf(old))) return { kind: 'withdraw', cause: UPDATED };
  if (next.desiredState < TaskState.RUNNING) {
    if (!isDrain || leaving.order()?.startsFirst === true)
      return { kind: obstacle === '' ? 'start' : 'wait' };
    const mayStop = leaving.order() !== undefined && context.stopsLater?.(old) !== true;
    return { kind: mayStop && next.state >= TaskState.READY ? 'finish' : 'wait' };
  }
  if (!runs || node?.status.state !== NodeStatusState.READY) return { kind: 'wait' };
  const monitorEndMs = monitorEndsAtMs(next, node, { ...rules, ledSinceMs, nowMs });
  return { kind: monitorEndMs <= nowMs ? 'finish' : 'wait' };
}

const UPDATED = 'the service was updated';

function failureOf(next: TaskRow, context: MoveContext): string | undefined {
  const { rules, nodeOf, obstacle, nowMs } = context;
  const node = nodeOf(next);
  if (hasEnded(next))
    return `the new task ended${detail(next.err)}${storePullHint(next.err, node)}`;
  if (hasLostNode(next, node)) return 'the node of the new task is down or drained';
  if (!rules.isFresh(next, node)) return UPDATED;
  const ageMs = nowMs - next.createdAtMs;
  if (next.state < TaskState.ASSIGNED && ageMs >= DEADLINE_MS.placed) {
    return `the new task was not placed within a minute${detail(next.err)}`;
  }
  if (next.state < TaskState.RUNNING && ageMs >= DEADLINE_MS.running) {
    return `the new task did not run within 10 minutes${detail(next.err || obstacle)}`;
  }
  return undefined;
}

const hasLostNode = (next: TaskRow, node: Node | undefined): boolean =>
  next.nodeId !== '' && (isDead(node) || isLost(node));

/**
 * Returns why a drain stops waiting for the new task, or undefined while it waits. The wait
 * restarts under a new leader, because nodes take no tasks until they have reconnected.
 */
function delayOf(next: TaskRow, { obstacle, ledSinceMs, nowMs }: MoveContext): string | undefined {
  const waitedMs = nowMs - Math.max(next.createdAtMs, ledSinceMs);
  if (findsNoNode(next) && waitedMs >= DRAIN_WAIT_MS.node) return next.err;
  const isHeld = obstacle !== '' && next.desiredState < TaskState.RUNNING;
  return isHeld && waitedMs >= DRAIN_WAIT_MS.dependency ? obstacle : undefined;
}

/**
 * Whether a task keeps running on its drained node because a start-first update or rollback is
 * already replacing it (SVC123).
 */
export function staysForUpdate(rows: readonly TaskRow[], context: MoveContext): boolean {
  const { leaving, rules, nodeOf, nowMs } = context;
  if (leaving === undefined || rules.isPaused) return false;
  const wanted = rows.filter(isWanted);
  return (
    wanted.some((row) => !rules.isFresh(row, nodeOf(row))) &&
    wanted.every((row) => delayOf(row, context) === undefined) &&
    nowMs - rules.updatedSinceMs < DEADLINE_MS.running &&
    leaving.order()?.startsFirst !== false
  );
}

const detail = (text: string): string => (text === '' ? '' : `: ${text}`);
