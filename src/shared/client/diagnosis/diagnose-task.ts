/** Why a task does not run. */
import { storePullHint } from '../../model/images/stored-images.ts';
import { hasFailedDisk } from '../../model/nodes/engine-outage.ts';
import { isHeld, isRestarting, isTimedOut, isUnresponsive } from '../../model/nodes/node-status.ts';
import type { Node, Task } from '../../wire/gen/objects.ts';
import { TaskState } from '../../wire/gen/types.ts';
import type { Control } from '../cluster.ts';
import { type PlacementCause, placementCause, schedulerCause } from './diagnose-placement.ts';
import { type Diagnosis, type DiagnosisCode, skeinCommand, taskObject } from './diagnosis.ts';
import { isOver } from '../task-order.ts';
import { failsHealthCheck, firstAwaited, taskCause } from '../../model/tasks/task-cause.ts';

export type TaskDiagnoser = (task: Task) => Diagnosis | undefined;

/** Whether the scheduler has found no node for a task that still wants one. */
export const isUnplaced = (task: Task): boolean =>
  task.status.state === TaskState.PENDING && task.status.err !== '' && !isOver(task);

const versionOf = ({ serviceId, specVersion }: Task): string =>
  `${serviceId} ${specVersion?.index}`;

/**
 * Diagnoses any of these tasks, which may be brief. Reads one full task for each version of a service that has tasks
 * without a node, and makes no call if all tasks have one.
 */
export async function taskDiagnoser(
  control: Control,
  tasks: readonly Task[],
  nodes: readonly Node[],
): Promise<TaskDiagnoser> {
  const samples = new Map(tasks.filter(isUnplaced).map((task) => [versionOf(task), task.id]));
  const idPrefixes = [...samples.values()];
  const found =
    samples.size === 0 ? undefined : await control.ListTasks({ filters: { idPrefixes } });
  const specs = new Map(found?.tasks.map((task) => [versionOf(task), task.spec]));
  const nodesById = new Map(nodes.map((node) => [node.id, node]));
  const causes = new Map<string, PlacementCause>();
  return (task) => {
    const spec = isUnplaced(task) ? specs.get(versionOf(task)) : undefined;
    if (spec === undefined) return diagnoseTask(task, nodesById.get(task.nodeId));
    const key = `${versionOf(task)} ${task.nodeId} ${task.status.err}`;
    const cause = causes.get(key) ?? placementCause({ ...task, spec }, nodes);
    causes.set(key, cause);
    return unplaced(task, cause);
  };
}

/** From the task's own status and that of its node; undefined if neither shows a problem. */
export function diagnoseTask(task: Task, node?: Node): Diagnosis | undefined {
  if (task.status.err === '') return keptOnAbsentNode(task, node);
  if (isUnplaced(task)) return unplaced(task, schedulerCause(task));
  const code = codeOf(task);
  return {
    code,
    object: taskObject(task),
    message: taskError(task) + storePullHint(task.status.err, node),
    command: commandFor(code, task),
  };
}

/** The task's error, and when the next attempt is made. */
export function taskError({ status, desiredState }: Task): string {
  const { state, err, message } = status;
  // The manager keeps a task that could not be prepared in its place until it tries another.
  const isWaiting = state === TaskState.REJECTED && desiredState <= TaskState.RUNNING;
  return isWaiting && err !== '' && message !== '' ? `${err} (${message})` : err;
}

export function unplaced(task: Task, { code, detail, command }: PlacementCause): Diagnosis {
  const { err } = task.status;
  const message = detail === '' ? err : `${err}: ${detail}`;
  return { code, object: taskObject(task), message, command };
}

function codeOf(task: Task): DiagnosisCode {
  const { state } = task.status;
  const cause = taskCause(task.status);
  if (state === TaskState.FAILED || failsHealthCheck(task.status)) return 'task-failed';
  if (state === TaskState.REJECTED) return cause === 'image-unavailable' ? cause : 'task-rejected';
  if (isOver(task) || state > TaskState.RUNNING) return 'task-stopped';
  if (state === TaskState.NEW) return 'allocation-failed';
  if (cause === 'dependency-failed' || cause === 'dependency-pending') return cause;
  return cause === 'dependency-blocked' ? 'dependency-pending' : 'task-waiting';
}

function commandFor(
  code: DiagnosisCode,
  { id, status, serviceAnnotations: { name } }: Task,
): string {
  if (code === 'task-failed') return skeinCommand('service', 'logs', id);
  if (code === 'allocation-failed') return skeinCommand('network', 'ls');
  if (code === 'dependency-pending' || code === 'dependency-failed') {
    // The task's own error says why a missing dependency cannot come.
    const isBlocked = taskCause(status) === 'dependency-blocked';
    const awaited = isBlocked ? undefined : firstAwaited(status);
    return skeinCommand('service', 'ps', '--no-trunc', awaited ?? name);
  }
  if (code === 'task-stopped') return skeinCommand('service', 'update', '--force', name);
  return skeinCommand('service', 'ps', '--no-trunc', name);
}

/** Why a task is not replaced although its node is away. */
function keptOnAbsentNode(task: Task, node: Node | undefined): Diagnosis | undefined {
  if (isOver(task) || task.status.state > TaskState.RUNNING) return undefined;
  if (!isUnresponsive(node) && !isHeld(node) && !isRestarting(node)) return undefined;
  const outage = hasFailedDisk(node) ? "node's disk has failed" : 'Docker Engine is down';
  const cause = isTimedOut(node) ? 'node is unreachable' : outage;
  const message = isUnresponsive(node)
    ? `${cause}; the task is kept until its replacement has a node, or while it still runs and must not run twice`
    : `node: ${node?.status.message}`;
  const command = skeinCommand('node', 'inspect', '--pretty', task.nodeId);
  return { code: 'node-down', object: taskObject(task), message, command };
}
