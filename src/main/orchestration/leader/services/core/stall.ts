/** Decides whether a slot's new task is blocked, and describes what would unblock it (SVC40). */
import { hasEnded, isDead, isWanted } from '../../../../../shared/model/states.ts';
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';
import { lastReportMs, newestFirst, wasPlaced } from './tasks.ts';
import { type TaskCause, taskCause } from '../../../../../shared/model/tasks/task-cause.ts';

/** How long an update may be blocked before it is reported as stalled. */
export const PROGRESS_DEADLINE_MS = 60_000;

/** The pending reasons that the old task can cause merely by running. */
const HELD_BY_TASKS = new Set<TaskCause | undefined>([
  'insufficient-resources',
  'host-port-in-use',
  'max-replicas',
]);

export type Blockage = {
  readonly sinceMs: number;
  /** The scheduler's or the allocator's error. */
  readonly cause: string;
  readonly lacks: 'allocation' | 'node' | 'room beside the old task';
};

/**
 * Returns why the newest task of a slot cannot be assigned to a node; undefined if it is not
 * blocked. A task is not blocked while it pulls its image, starts, waits for another service, or
 * waits for the slot's old task to stop.
 */
export function blockageOf(
  rows: readonly TaskRow[],
  nodeOf: (row: TaskRow) => Node | undefined,
): Blockage | undefined {
  const [newest, ...older] = newestFirst(rows);
  if (newest === undefined || !isWanted(newest)) return undefined;
  if (newest.state > TaskState.PENDING || newest.err === '') return undefined;
  const code = taskCause(newest);
  if (code === 'volume-operation') return undefined;
  const live = older.filter((row) => wasPlaced(row) && !hasEnded(row) && !isDead(nodeOf(row)));
  if (!live.every(isWanted)) return undefined;
  const sinceMs = Math.max(newest.createdAtMs, ...older.filter(hasEnded).map(lastReportMs));
  const cause = newest.err;
  if (newest.state < TaskState.PENDING) return { sinceMs, cause, lacks: 'allocation' };
  const isHeld = live.length > 0 && HELD_BY_TASKS.has(code);
  return { sinceMs, cause, lacks: isHeld ? 'room beside the old task' : 'node' };
}

/**
 * Merges the reasons why two slots are blocked into one. The result does not depend on the
 * arguments' order, so every leader reports the same.
 */
export function combined(a: Blockage, b: Blockage): Blockage {
  const isFirst = a.lacks === b.lacks ? a.cause <= b.cause : a.lacks > b.lacks;
  return { ...(isFirst ? a : b), sinceMs: Math.max(a.sinceMs, b.sinceMs) };
}

/** What the update waits for, and what the operator can do about it. */
export function stallReason({ cause, lacks }: Blockage, isRollback: boolean): string {
  const code = taskCause({ err: cause });
  // These errors already name their remedy, and adding a node would not help.
  if (code === 'volume-wait' || code === 'directory-wait' || code === 'compose-wait')
    return `cannot schedule a new task: ${cause}`;
  const orRollBack = isRollback ? '' : ', or roll back';
  if (lacks === 'allocation') {
    return `cannot allocate a new task: ${cause}. Free an address or port, or change the service's networks or ports${orRollBack}`;
  }
  if (lacks === 'node') {
    return `cannot schedule a new task: ${cause}. Add or free a node that fits, or change the service's placement, reservations or ports${orRollBack}`;
  }
  const key = isRollback ? 'rollback_config' : 'update_config';
  const flag = isRollback ? '--rollback-order' : '--update-order';
  return (
    `cannot schedule a new task: ${cause}. With start-first the old task keeps its host ports, reservations and ` +
    `devices until the new one runs. Add capacity, set deploy.${key}.order to stop-first in the Compose file, or set ${flag} stop-first${orRollBack}`
  );
}
