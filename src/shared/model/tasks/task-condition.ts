/**
 * The one definition of whether a task serves. Traffic tables and verdicts read it, and do not compare a task's state
 * themselves. Pure. Judging one task allocates nothing.
 */
import type { Node } from '../../wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../wire/gen/types.ts';
import { isOutagePlugin } from '../nodes/engine-outage.ts';
import { isGivenUp } from '../nodes/node-status.ts';
import { isPaused } from './task-cause.ts';

export type TaskCondition =
  /** Not running yet. A task with a health check runs once it is healthy. */
  | 'starting'
  | 'serving'
  /** Runs, but cannot answer: its container is paused, or a full disk holds it. The short pauses of volume copies are never reported. */
  | 'impaired'
  /** Its node, or the node's Docker Engine, is down. */
  | 'unknown'
  /** No longer wanted, and not known to have ended. */
  | 'stopping'
  | 'ended';

type Status = { readonly state: TaskState; readonly err: string };

/** A stored task's row, or a whole task. */
export type TaskLike = { readonly desiredState: TaskState } & (
  | Status
  | { readonly status: Status }
);

const statusOf = (task: TaskLike): Status => ('state' in task ? task : task.status);

/** Whether a node, or its Docker Engine, is down. The description keeps an outage across a change of leader. */
export const isNodeOrEngineDown = (node: Node | undefined): boolean =>
  node?.status.state === NodeStatusState.DOWN ||
  node?.description?.engine?.plugins.some(isOutagePlugin) === true;

/** @param node the task's node; without it, only the task's own report counts */
export function taskCondition(task: TaskLike, node: Node | undefined): TaskCondition {
  const status = statusOf(task);
  const { state } = status;
  if (state > TaskState.RUNNING) return 'ended';
  if (task.desiredState > TaskState.COMPLETE) return 'stopping';
  if (state >= TaskState.ASSIGNED && isNodeOrEngineDown(node)) return 'unknown';
  if (state < TaskState.RUNNING) return 'starting';
  return isPaused(status) ? 'impaired' : 'serving';
}

export const isServing = (task: TaskLike, node: Node | undefined): boolean =>
  taskCondition(task, node) === 'serving';

/** Whether a task serves, or did until it was told to stop and has not ended yet. Docker counts both as replicas. */
export function isUp(task: TaskLike, node: Node | undefined): boolean {
  const status = statusOf(task);
  return status.state === TaskState.RUNNING && !isPaused(status) && !isNodeOrEngineDown(node);
}

/** `paused` and `stopping` tasks get traffic only while their service has no `serving` task. */
export type TrafficClass = 'serving' | 'paused' | 'stopping' | 'none';

/**
 * Whether a task gets traffic. It differs from `taskCondition` on purpose:
 *
 * - The node does not count. Visitors may still reach a node that the leader cannot, and containers can outlive their
 *   engine, so a table drops a node only when it is given up, and keeps its last resorts even then (AWAY1).
 * - A service's last task still gets traffic while it is paused or stopping: a late answer is better than none.
 * - A job's task gets none.
 */
export function trafficClass(task: TaskLike): TrafficClass {
  const status = statusOf(task);
  if (status.state !== TaskState.RUNNING) return 'none';
  if (task.desiredState === TaskState.SHUTDOWN) return 'stopping';
  if (task.desiredState !== TaskState.RUNNING) return 'none';
  return isPaused(status) ? 'paused' : 'serving';
}

/** Whether a task gets traffic, unless the leader has sidelined it. For code that does not know the other tasks. */
export function isBackend(task: TaskLike): boolean {
  const kind = trafficClass(task);
  return kind === 'serving' || kind === 'paused';
}

type PlacedTask = TaskLike & { readonly serviceId: string; readonly nodeId: string };

/** The part of the store's view that `getsTraffic` reads. */
type Siblings = {
  readonly tasks: { byService(serviceId: string): readonly PlacedTask[] };
  readonly nodes: { get(id: string): Node | undefined };
};

/** Whether a wanted task gets new connections. Only a paused task makes it read the service's other tasks. */
export function getsTraffic(task: PlacedTask, view: Siblings): boolean {
  const kind = trafficClass(task);
  return kind === 'serving' || (kind === 'paused' && !hasServingTask(task.serviceId, view));
}

/** Whether a task serves on a node that has not been given up. */
export function isServingBackend(task: PlacedTask, view: Siblings): boolean {
  const node = trafficClass(task) === 'serving' ? view.nodes.get(task.nodeId) : undefined;
  return node !== undefined && !isGivenUp(node);
}

/** While this is true, the service's paused tasks get no traffic. */
export const hasServingTask = (serviceId: string, view: Siblings): boolean =>
  view.tasks.byService(serviceId).some((task) => isServingBackend(task, view));
