/** The interface between the store and its task storage. */
import type { Init } from '../../../shared/wire/runtime.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import type { NewTask, TaskChange, TaskPatch } from './transaction.ts';
import type { TaskTable } from './view.ts';
import type { Action, WriteContext } from './writes.ts';

/** A point-in-time snapshot of the tasks, read while writes continue. */
export type TaskSnapshot = {
  /** The next slice, as fields of a `StoreSnapshot`; undefined after the last. */
  readonly next: () => Uint8Array | undefined;
  /** Stops early. */
  readonly end: () => void;
};

/** Counts of allocated values. All but `allocatedBytes` are 0 when there are no tasks. */
export type TaskUsage = {
  readonly rows: number;
  /** Encoded parts. */
  readonly values: number;
  readonly services: number;
  readonly nodes: number;
  readonly texts: number;
  readonly sharedParts: number;
  /** Memory of rows and encoded parts, including spare pages. */
  readonly allocatedBytes: number;
};

export interface TaskStorage {
  usage(): TaskUsage;
  readonly committed: TaskTable;
  readonly head: TaskTable;
  create(task: Task, context: WriteContext): void;
  createMany(template: Init<Task>, rows: readonly NewTask[], context: WriteContext): void;
  patch(id: string, patch: TaskPatch, context: WriteContext, place?: number): void;
  update(task: Task, context: WriteContext): void;
  remove(id: string, context: WriteContext): void;
  /**
   * Applies an encoded change from another manager, without validation and with its meta unchanged.
   * Undefined if there was nothing to remove.
   */
  apply(action: Action, bytes: Uint8Array): TaskChange | undefined;
  /** Loads a snapshot's encoded task as committed. @throws WireError */
  load(bytes: Uint8Array): void;
  /** Diffs against `former`. Yields a change, or undefined, for each task of both. */
  changesSince(former: this): Iterable<TaskChange | undefined>;
  /** Frees what was kept only for a commit's listeners, after they have run. */
  settle(): void;
  /** Discards all proposed changes. */
  dropOverlay(): void;
  /** Starts a snapshot of the committed tasks. */
  snapshot(): TaskSnapshot;
}
