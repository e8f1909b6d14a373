/**
 * The store's write interface. A transaction reads the head, including its own writes, and its
 * changes commit atomically.
 */
import type { Init } from '../../../shared/wire/runtime.ts';
import type { Endpoint, NetworkAttachment, Task } from '../../../shared/wire/gen/objects.ts';
import type { GenericResource, TaskState, TaskStatus } from '../../../shared/wire/gen/types.ts';
import type { Interest } from './interest.ts';
import type { ObjectKind, ObjectTable, ObjectTypes, TaskRow, TaskTable, View } from './view.ts';

/** A table that a transaction may write. All methods throw `StoreError`. */
export interface WritableTable<K extends ObjectKind> extends ObjectTable<K> {
  /**
   * Adds the object; the store sets its meta.
   * @throws EXISTS, NAME_CONFLICT, KIND_UNREGISTERED
   */
  create(object: ObjectTypes[K]): void;
  /**
   * Replaces the object of the same id; `object.meta.version` must be the stored one.
   * @throws NOT_EXIST, OUT_OF_SEQUENCE, NAME_CONFLICT, EXTENSION_IMMUTABLE
   */
  update(object: ObjectTypes[K]): void;
  /** @throws NOT_EXIST, EXTENSION_IN_USE */
  remove(id: string): void;
}

/** The mutable fields of a task; omitted ones are unchanged. */
export type TaskPatch = {
  readonly nodeId?: string;
  readonly desiredState?: TaskState;
  readonly status?: TaskStatus;
  /** Shorthand for changing only these fields of the status. */
  readonly state?: TaskState;
  readonly message?: string;
  readonly err?: string;
  readonly networks?: readonly NetworkAttachment[];
  readonly endpoint?: Endpoint | undefined;
  readonly assignedGenericResources?: readonly GenericResource[];
};

export interface WritableTaskTable extends TaskTable {
  /** @throws EXISTS */
  create(task: Task): void;
  /**
   * Adds tasks that differ from `template` only in id, slot, node, name and addresses: the template's shared
   * part is encoded once for all of them.
   */
  createMany(template: Init<Task>, rows: readonly NewTask[]): void;
  /**
   * Writes the fields of `patch`; `status.timestamp` and `applied` fields only as given. `place` as for
   * `get`.
   * @throws NOT_EXIST
   */
  patch(id: string, patch: TaskPatch, place?: number): void;
  /** Replaces the whole task; checks its version. @throws NOT_EXIST, OUT_OF_SEQUENCE */
  update(task: Task): void;
  /** @throws NOT_EXIST */
  remove(id: string): void;
}

/** The per-task fields of `createMany`. */
export type NewTask = {
  readonly id: string;
  readonly slot: number;
  readonly nodeId: string;
  /** `annotations.name`. */
  readonly name: string;
  /** For each network of the template, addresses in addition to the template's. */
  readonly addresses?: readonly (readonly string[])[];
};

/** The head, writable. Valid until the function it was given to returns. */
export interface Transaction extends View {
  readonly nodes: WritableTable<'node'>;
  readonly services: WritableTable<'service'>;
  readonly networks: WritableTable<'network'>;
  readonly clusters: WritableTable<'cluster'>;
  readonly secrets: WritableTable<'secret'>;
  readonly configs: WritableTable<'config'>;
  readonly resources: WritableTable<'resource'>;
  readonly extensions: WritableTable<'extension'>;
  readonly volumes: WritableTable<'volume'>;
  readonly tasks: WritableTaskTable;
}

/** One committed change of a whole object. */
export type ObjectChange = {
  readonly [K in ObjectKind]:
    | { readonly kind: K; readonly action: 'create'; readonly object: ObjectTypes[K] }
    | {
        readonly kind: K;
        readonly action: 'update';
        readonly object: ObjectTypes[K];
        readonly old: ObjectTypes[K];
      }
    | { readonly kind: K; readonly action: 'remove'; readonly object: ObjectTypes[K] };
}[ObjectKind];

/** One committed change of a task. Rows are valid until the listener returns. */
export type TaskChange =
  | { readonly kind: 'task'; readonly action: 'create'; readonly object: TaskRow }
  | {
      readonly kind: 'task';
      readonly action: 'update';
      readonly object: TaskRow;
      readonly old: TaskRow;
    }
  | { readonly kind: 'task'; readonly action: 'remove'; readonly object: TaskRow };

export type Change = ObjectChange | TaskChange;

/** Every change of one log entry, in order. */
export type Commit = {
  /** Log index of the entry. */
  readonly index: number;
  readonly changes: readonly Change[];
  /** Set for changes of `AwaitedNodes`, which are not written to the raft log. `index` is then that of the last applied entry. */
  readonly isLocal?: boolean;
};

/** Why a write was refused. Texts are SwarmKit's. */
export type StoreErrorCode =
  | 'EXISTS'
  | 'NOT_EXIST'
  | 'NAME_CONFLICT'
  | 'OUT_OF_SEQUENCE'
  | 'KIND_UNREGISTERED'
  | 'EXTENSION_IMMUTABLE'
  | 'EXTENSION_IN_USE'
  | 'TOO_LARGE'
  | 'LEADERSHIP_LOST'
  | 'NOT_LEADER'
  | 'OUT_OF_BOUNDS';

export class StoreError extends Error {
  override readonly name = 'StoreError';
  readonly code: StoreErrorCode;

  constructor(code: StoreErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** The nodes that a new leader has not heard from (STO23). Disposing shows all nodes as the log has them. */
export interface AwaitedNodes extends Disposable {
  /** Whether the node has not contacted this leader yet, and has no uncommitted write. */
  has(nodeId: string): boolean;
  /**
   * Shows these nodes as READY again. It sets their `updatedAt` to the current time, because grace periods count from a
   * node's return.
   */
  returned(nodeIds: readonly string[]): void;
}

/**
 * The store. Everything is synchronous except waiting for a commit.
 *
 * A listener receives each commit once, in order, in the turn in which it is applied. It must be
 * fast and defer its work (`main/base/kit/wake-flag.ts`). A listener that throws is a bug and ends the
 * process.
 */
export interface Store {
  /** Reads the committed state. */
  view<T>(fn: (view: View) => T): T;
  /** Reads the head. */
  head<T>(fn: (view: View) => T): T;
  /**
   * Runs `fn` now on the head; resolves with its result once its changes are committed (at once when
   * there are none). When `fn` throws nothing is written.
   * @throws StoreError as a rejection: what `fn` threw, TOO_LARGE, NOT_LEADER, LEADERSHIP_LOST
   */
  update<T>(fn: (tx: Transaction) => T): Promise<T>;
  /**
   * Runs `each` on every item, split into transactions of up to 200 changes or three quarters of
   * 1.5 MiB, which are in flight together. Resolves when all have committed. It is not atomic: an
   * item whose `each` throws is rolled back alone and passed to `failed`. Without `failed`, the
   * promise rejects with the first such error after the others commit. Long batches yield to the
   * event loop between transactions, so items must be plain values (IDs), never rows, and `each`
   * must reread the state that it depends on.
   */
  batch<I>(
    items: Iterable<I>,
    each: (tx: Transaction, item: I) => void,
    failed?: (item: I, error: unknown) => void,
  ): Promise<void>;
  /**
   * Resolves when all writes so far are committed.
   * @throws StoreError LEADERSHIP_LOST, as a rejection, if they may never be
   */
  settled(): Promise<void>;
  /** Calls `listener` for every later commit. Returns a function that unsubscribes. */
  watch(listener: (commit: Commit) => void, interest?: Interest): () => void;
  /** Shows the READY nodes as UNKNOWN on this manager, without a write. For a new leader's nodes controller. */
  awaitNodes(): AwaitedNodes;
  /** Index of the last applied log entry. */
  readonly appliedIndex: number;
}
