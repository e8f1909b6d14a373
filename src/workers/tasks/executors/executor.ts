/**
 * The executor interface: it describes the host, and creates a controller for each task. One contract suite tests
 * all executors.
 *
 * Every operation must be idempotent across a crash at any point: a task is never started twice, except by `resume`.
 */
import type { TaskAddress } from '../../../shared/lanes/edge.ts';
import type { LocalPort } from '../../../shared/lanes/mesh.ts';
import type { ApiSocketMode, SocketOffer } from '../../../shared/model/tasks/docker-socket.ts';
import type { Access } from '../../../shared/model/tasks/task-access.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import type { PullImageRequest } from '../../../shared/wire/gen/registries.ts';
import type {
  ContainerStatus,
  NodeDescription,
  PortStatus,
} from '../../../shared/wire/gen/types.ts';
import type { Dependencies } from '../core/dependencies.ts';
import type { Cancellation } from '../../../shared/host/tasks/cancellation.ts';
import type { LogOptions, LogRecord } from '../../../shared/host/tasks/output.ts';

export type Executor = {
  /** The name that the node advertises, as a plugin of type `Runtime`. */
  readonly runtime: string;
  /** Describes the host. Called before the first controller is created, and periodically. */
  readonly describe: () => Promise<NodeDescription>;
  /**
   * Creates the controller of an assigned task with its stored status. Does no I/O.
   *
   * @throws if the task cannot run, e.g. for an invalid template; the message is shown to the user
   */
  readonly controller: (task: Task, dependencies: Dependencies) => Controller;
  /** Gets an image before its task exists, and resolves with why it is missing, or empty. Absent if tasks need no image. */
  readonly pull?: ((request: PullImageRequest, signal: AbortSignal) => Promise<string>) | undefined;
  /** The IDs of this node's tasks that still have resources on the host. */
  readonly leftovers: () => Promise<readonly string[]>;
  /** Stops a task that is no longer assigned, and removes its resources. */
  readonly discard: (taskId: string) => Promise<void>;
  /** Releases connections and files. Tasks keep running. */
  readonly close: () => Promise<void>;
};

/**
 * Controls one task. At most one of `prepare`, `start`, `wait`, `shutdown`, `update` and `remove` runs at a time; a
 * cancelled operation rejects with CancelledError and leaves the task unchanged.
 *
 * Errors: TemporaryError (retry), ExitError (the task exited). Any other is fatal, and its message becomes the
 * task's `err`.
 */
export type Controller = {
  /** Applies a new assignment, as far as a running task can change. */
  readonly update: (task: Task) => Promise<void>;
  /** Creates everything that `start` needs. Idempotent. */
  readonly prepare: (cancellation: Cancellation) => Promise<void>;
  /**
   * Resolves when the task has been started; with a health check, only once it is healthy. If it exits
   * before that, rejects as `wait` would, or with CompletedEarly for code 0. StartedUnhealthy also starts it.
   */
  readonly start: (cancellation: Cancellation) => Promise<void>;
  /** Resolves when the task exits with code 0, and rejects for any other exit. */
  readonly wait: (cancellation: Cancellation) => Promise<void>;
  /** Like `start`, for a task that ended with its host. Absent if no task outlives its node's process. */
  readonly resume?: (cancellation: Cancellation) => Promise<void>;
  /** Signals the task to stop, and kills it after its grace period. Succeeds if it is not running. */
  readonly shutdown: (cancellation: Cancellation) => Promise<void>;
  /** Kills the task immediately. */
  readonly terminate: () => Promise<void>;
  /** Shuts the task down if necessary, and removes its resources. Idempotent. */
  readonly remove: () => Promise<void>;
  /** Releases the controller's own resources. The task keeps running. */
  readonly close: () => void;
  /** The task's output. Rejects when this task has no log to read. */
  readonly logs: (options: LogOptions, signal: AbortSignal) => AsyncIterable<LogRecord>;
  /** Exec, copy and port forwarding. Any number of calls may run beside the other operations. */
  readonly access: Access;
  readonly containerStatus: () => Promise<ContainerStatus | undefined>;
  readonly portStatus: () => Promise<PortStatus | undefined>;
  /** The local address of each of the running task's ingress ports. */
  readonly localPorts: () => Promise<readonly LocalPort[]>;
  /** The same for HTTP routes, which may name any port. Absent if the tasks serve nothing. */
  readonly address?: () => Promise<TaskAddress | undefined>;
};

export type ExecutorNode = {
  readonly nodeId: string;
  readonly hostname: string;
  /** The tasks that had not ended when the host went down, if it has rebooted. */
  readonly rebootedTaskIds?: ReadonlySet<string>;
};

/** Calls from an executor to the node: see `NodeCalls`. */
export type EndingAmong = (
  taskIds: readonly string[],
  nextId: string,
) => Promise<readonly string[]>;
export type AskForSocket = (mode: ApiSocketMode) => Promise<SocketOffer>;
