/**
 * Messages and calls between the main thread and a controller thread.
 *
 * Tasks, secrets, configs, statuses and log messages cross as protobuf bytes, as the manager sends and receives them;
 * the thread decodes them. Each task belongs to one thread (`threadOf`).
 *
 * A new thread receives `secrets`, `configs`, `assign` for every task with its newest status, the removals in progress,
 * and `settle`. It adopts the tasks that still run, and reports those that have changed.
 */
import type { ApiSocketMode, SocketOffer } from '../model/tasks/docker-socket.ts';
import type { Refusable } from '../model/placement/host-refusals.ts';
import type { MountFacts } from '../model/data/node-data.ts';
import type { AccessCalls } from './access.ts';
import type { CallMessage, ReplyMessage } from './calls.ts';
import type { OpenTask } from './mesh.ts';
import type { RunningContainer } from './telemetry.ts';
import type { Bridge, NamedTask } from '../model/networks/named-tasks.ts';
import type { FenceFailure, NodeStorage, VolumeFence, VolumeRequest } from './volumes.ts';

/** A worker's executor and its settings. */
export type ExecutorChoice = ExecutorSettings & {
  /** Tasks that the node does not run. */
  readonly refused?: readonly Refusable[];
  /** The cluster has removed or refused the node, so no task runs, and the files of secrets and configs are deleted. */
  readonly isRemoved?: boolean;
};

type ExecutorSettings =
  | {
      readonly kind: 'docker';
      /** The engine's socket; undefined for the default. */
      readonly socketPath: string | undefined;
      /** When an image is pulled: when the engine does not have it, or before every task. */
      readonly pull: 'missing' | 'always';
      /** Where the worker remembers the volumes that it has marked. */
      readonly markersDir?: string;
      /** Where the sent files that containers can write to are kept. */
      readonly keptDir?: string;
      /** This node's addresses and the managers', which show the interface that carries tunnels. */
      readonly clusterHosts?: readonly string[];
      /** Where it notes the images that it has pulled. */
      readonly pulledDir?: string;
    }
  | {
      readonly kind: 'process';
      /** Where tasks keep their records, logs and working directories. */
      readonly stateDir: string;
    }
  | {
      readonly kind: 'simulated';
      readonly seed: number;
      readonly nanoCpus?: number;
      readonly memoryBytes?: number;
      /** Delays in ms, as `[min, max]`, and shares from 0 to 1: see the executor's plan. */
      readonly plan?: Readonly<Record<string, number | readonly [number, number]>>;
    };

/** What every controller thread is started with. */
export type TaskThreadData = {
  readonly nodeId: string;
  readonly hostname: string;
  /** Labels of the engine, as the worker's own configuration gives them. */
  readonly labels: readonly (readonly [key: string, value: string])[];
  readonly executor: ExecutorChoice;
  /** How many threads share the node's tasks. */
  readonly threads: number;
  /** Call `beforeRemoval` before removing a task. */
  readonly asksBeforeRemoval?: boolean;
  /** The tasks that had not ended when the host went down, if it has rebooted. */
  readonly rebootedTaskIds?: readonly string[];
};

/** What the main thread calls on a controller thread. */
export type ControllerCalls = AccessCalls & {
  /** A list has one more volume than is reported, if there are that many. A deletion returns none. */
  volumes(request: VolumeRequest): NodeStorage;
  /** Takes a `skein.v1.PullImageRequest`. Returns why the engine lacks the image; empty if it has it. */
  pull(request: Uint8Array): string;
  /** Says whether a disk of the node is full. If so, it returns when the thread's previews have been killed. */
  diskFull(isFull: boolean): void;
  /** Replaces the fences of the thread's containers. */
  fence(list: readonly VolumeFence[]): readonly FenceFailure[];
};

/** What a controller thread calls on the main thread. */
export type NodeCalls = {
  /** Asks the mesh to serve DNS on the bridge, and returns whether it does. */
  bridge(bridge: Bridge): boolean;
  /** Of these tasks, those whose containers must have stopped before the next task starts. */
  endingAmong(request: { taskIds: readonly string[]; nextId: string }): readonly string[];
  /** What a task mounts in place of the engine's socket. */
  socket(mode: ApiSocketMode): SocketOffer;
  /** Opens the node's endpoint for stored images, and returns its `host:port`. */
  imageEndpoint(): string;
  /** The task has stopped. Returns when it may be removed: the log store has read its log to the end. */
  beforeRemoval(taskId: string): void;
  /** The task has ended with its host. Returns when it is known whether this node starts it again. */
  resume(taskId: string): ResumeDecision;
};

/** `configs` are the task's, as `docker.swarmkit.v1.Config`. */
export type ResumeDecision =
  | { readonly resumes: false }
  | { readonly resumes: true; readonly configs: readonly Uint8Array[] };

export type ToTasks =
  | CallMessage
  | ReplyMessage
  /** The fences that a new thread must know before it starts a task. */
  | { readonly t: 'fences'; readonly list: readonly VolumeFence[] }
  /** New or updated tasks, as `docker.swarmkit.v1.Task` with their stored status. */
  | { readonly t: 'assign'; readonly tasks: readonly Uint8Array[] }
  /** These tasks are no longer assigned to this node: stop them and clean up. */
  | { readonly t: 'remove'; readonly ids: readonly string[] }
  | { readonly t: 'secrets'; readonly put: readonly Uint8Array[]; readonly drop: readonly string[] }
  | { readonly t: 'configs'; readonly put: readonly Uint8Array[]; readonly drop: readonly string[] }
  /** Drops all secrets and configs. Tasks that need any wait until `dependenciesComplete`. */
  | { readonly t: 'forgetDependencies' }
  /** The thread has the manager's complete set: a secret or config that is missing now does not exist. */
  | { readonly t: 'dependenciesComplete' }
  /** All of this node's tasks have been sent: remove the leftovers of any others. */
  | { readonly t: 'settle' }
  /** Answered with `described`. */
  | { readonly t: 'describe' }
  /** Read logs: a `docker.swarmkit.v1.SubscriptionMessage`. */
  | { readonly t: 'logs'; readonly subscription: number; readonly message: Uint8Array }
  /** Allows this many more bytes of log messages. */
  | { readonly t: 'logCredit'; readonly subscription: number; readonly bytes: number }
  | { readonly t: 'logsClose'; readonly subscription: number };

export type FromTasks =
  | CallMessage
  | ReplyMessage
  /** The last list of volumes may be out of date. */
  | { readonly t: 'volumesChanged' }
  /** What a task's container has mounted, once it has started. */
  | { readonly t: 'mounts'; readonly id: string; readonly facts: MountFacts }
  /** New statuses as `docker.swarmkit.v1.TaskStatus`, `statuses[i]` of `ids[i]`; the newest of each. */
  | {
      readonly t: 'statuses';
      readonly ids: readonly string[];
      readonly statuses: readonly Uint8Array[];
    }
  /** These tasks run and accept connections on published ports. Resent when one is adopted. */
  | { readonly t: 'open'; readonly tasks: readonly OpenTask[] }
  /** These tasks are on bridges of this machine's engine, or have become healthy there. */
  | { readonly t: 'names'; readonly tasks: readonly NamedTask[] }
  /** A task's container runs. It need not be healthy yet. */
  | { readonly t: 'running'; readonly id: string; readonly container: RunningContainer }
  /** These tasks have been removed from the host. */
  | { readonly t: 'removed'; readonly ids: readonly string[] }
  /** A `docker.swarmkit.v1.NodeDescription`; or why there is none. */
  | { readonly t: 'described'; readonly description: Uint8Array; readonly error: string }
  /** A `docker.swarmkit.v1.PublishLogsMessage` with at least one line. */
  | { readonly t: 'logBatch'; readonly subscription: number; readonly batch: Uint8Array }
  /** All readers of a subscription have ended; `errors` are from those that failed. */
  | { readonly t: 'logsEnd'; readonly subscription: number; readonly errors: readonly string[] };

/** Log bytes that a thread may send of a subscription before it gets credit. */
export const LOG_CREDIT_BYTES = 1 << 18;
/** The size of a full `logBatch`. For a slow reader, a manager holds a few of each node. */
export const LOG_BATCH_BYTES = 32 << 10;

/** The thread, from 0, that a task belongs to. */
export function threadOf(taskId: string, threads: number): number {
  let sum = 0;
  for (let at = 0; at < taskId.length; at += 1) {
    sum = Math.imul(sum ^ taskId.charCodeAt(at), 0x01000193) ^ (sum >>> 15);
  }
  return (sum >>> 0) % threads;
}
