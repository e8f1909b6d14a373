/** What the plan of a slot needs to know about the local volumes of its tasks. */
import type { TaskRow } from '../../../../cluster/store/view.ts';

export type VolumeWait = {
  /** For the task's error; empty while the wait is part of every start. */
  readonly text: string;
  /** When the wait ends by itself; Infinity if only a change of the store can end it. */
  readonly untilMs: number;
  /** The data is on another node, so the task must be replaced instead of started. */
  readonly isMisplaced: boolean;
};

export type SlotVolumes = {
  /** Whether a new task could not be placed now, because of where its data is. */
  readonly blocksPlacement: () => boolean;
  /**
   * Whether a task on a drained node keeps running because its data is about to move or is being
   * copied.
   */
  readonly outlastsDrain: (row: TaskRow) => boolean;
  /** Whether a task that has a node must end, because its data is being replaced or finally copied. */
  readonly mustStop: (row: TaskRow) => boolean;
  /** Whether a task was rejected for a missing volume that a user has since reset or adopted. */
  readonly isRepaired: (row: TaskRow) => boolean;
  /** Why a task must not start yet, if it must not. `beside` may keep running (start-first). */
  readonly waitOf: (row: TaskRow, beside: TaskRow | undefined) => VolumeWait | undefined;
};
