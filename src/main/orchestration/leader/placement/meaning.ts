/** A stored task's state from placement's point of view. */
import { isWanted } from '../../../../shared/model/states.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../cluster/store/view.ts';

export const AS = {
  /** Not yet or no longer relevant. */
  none: 0,
  waiting: 1,
  confirming: 2,
  held: 3,
  /** Held, and no longer meant to run. */
  inactive: 4,
  /** Held, and being replaced. */
  leaving: 5,
} as const;

/** A value of `AS`. */
export type As = number;

export const isOnNode = (as: As | undefined): boolean =>
  as === AS.held || as === AS.inactive || as === AS.leaving;

export function meaning(row: TaskRow): As {
  const { state } = row;
  if (state < TaskState.PENDING || state > TaskState.RUNNING) return AS.none;
  if (state === TaskState.PENDING) {
    if (!isWanted(row)) return AS.none;
    return row.nodeId === '' ? AS.waiting : AS.confirming;
  }
  if (row.nodeId === '') return AS.none;
  return isWanted(row) ? AS.held : AS.inactive;
}

/** Whether a task is PENDING but no longer meant to run. */
export function isObsolete(row: TaskRow): boolean {
  return row.state === TaskState.PENDING && row.desiredState > TaskState.COMPLETE;
}
