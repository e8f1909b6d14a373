/** What the plan of a slot needs to know about the local volumes of its tasks. */
import type { TaskRow } from '../../../../cluster/store/view.ts';

export type VolumeWait = {
  /**
   * The text to show as the task's error. Empty during the short wait that precedes every start.
   */
  readonly text: string;
  /** When the wait ends by itself; Infinity if only a change of the store can end it. */
  readonly untilMs: number;
  /** The data is on another node, so the task must be replaced instead of started. */
  readonly isMisplaced: boolean;
};

export type SlotVolumes = {
  /** Whether a new task cannot be placed now, because of the location of its data. */
  readonly blocksPlacement: () => boolean;
  /**
   * Whether a task on a drained node keeps running because its data is about to move or is being
   * copied.
   */
  readonly outlastsDrain: (row: TaskRow) => boolean;
  /**
   * Whether an assigned task must stop because its data is being restored, or because a volume move
   * is making its final copy.
   */
  readonly mustStop: (row: TaskRow) => boolean;
  /** Whether a task was rejected for a missing volume that a user has since reset or adopted. */
  readonly isRepaired: (row: TaskRow) => boolean;
  /**
   * Returns what a task must wait for before it starts, or undefined. `beside` is an old task that
   * may keep running (start-first).
   */
  readonly waitOf: (row: TaskRow, beside: TaskRow | undefined) => VolumeWait | undefined;
};
