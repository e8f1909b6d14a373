/**
 * Many programs exit until their broker or database listens, and rely on being restarted. That is no crash (MNG84, MNG93).
 * An import that fails must not be restarted, because it would repeat its work (MNG200).
 */
import { isJob } from '../../../shared/model/checks/service-checks.ts';
import { hasComposeDefaults } from '../../../shared/model/compose-defaults.ts';
import { dependsOn } from '../../../shared/model/depends-on.ts';
import { runsContainers } from '../../../shared/model/data/host-paths.ts';
import {
  awaitedPorts,
  hasHealthCheck,
  START_TIMEOUT_LABEL,
  startTimeoutMsOf,
} from '../../../shared/model/readiness.ts';
import {
  FINAL_FAILURE_LABEL,
  isTriedOnce,
  LISTENED_LABEL,
  mayRunOnce,
} from '../../../shared/model/services/default-restart.ts';
import { successionOf } from '../../../shared/model/services/succession.ts';
import { supervisesPartly } from '../../../shared/model/services/container-supervision.ts';
import { hasFailed, isWanted } from '../../../shared/model/states.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import {
  EXITED_WAITING_LABEL,
  firstAwaited,
  hasExitError,
  taskCause,
} from '../../../shared/model/tasks/task-cause.ts';
import {
  isNodeOrEngineDown,
  isServing,
  taskCondition,
} from '../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import {
  RestartPolicyRestartCondition,
  TaskState,
  type TaskStatus,
} from '../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';

/** How long a running task may need to listen if nothing has checked that, unless its service sets a start timeout. */
const UNCHECKED_MS = 60_000;
/** Between a refused connection and the report of the exit. */
const REPORT_MS = 3000;

function startEndsAtMs({ spec }: Service, running: TaskRow): number {
  const { labels } = spec.annotations;
  if (hasHealthCheck(spec) || awaitedPorts(labels).length > 0 || successionOf(running))
    return running.appliedAtMs + REPORT_MS;
  return (
    running.appliedAtMs + (START_TIMEOUT_LABEL in labels ? startTimeoutMsOf(labels) : UNCHECKED_MS)
  );
}

/** Whether a deploy is starting `server`, and `client` may need it. */
function isStartingFor(view: View, server: Service, client: Service, nowMs: number): boolean {
  const { id, spec, meta, specVersion } = server;
  if (id === client.id || stackOf(server) !== stackOf(client) || isJob(spec)) return false;
  const isLate = nowMs >= millisOf(meta.updatedAt) + startTimeoutMsOf(spec.annotations.labels);
  if (isLate || dependsOn(server, client)) return false;
  const rows = view.tasks.byService(id);
  // Two services that crash must not excuse each other.
  const hasFailedAtVersion = (row: TaskRow): boolean =>
    row.specVersion === specVersion?.index && hasFailed(row);
  const isPastStart = (row: TaskRow): boolean =>
    isServing(row, undefined) &&
    (nowMs >= startEndsAtMs(server, row) ||
      row.appliedAtMs < millisOf(client.updateStatus?.startedAt));
  if (rows.some((row) => hasFailedAtVersion(row) || isPastStart(row))) return false;
  // An update shows whether the service listens at all.
  const mayListen = server.updateStatus === undefined || dependsOn(client, server);
  return rows.some((row) => isOnItsWay(row) && (mayListen || successionOf(row) !== undefined));
}

const isOnItsWay = (row: TaskRow): boolean =>
  ['starting', 'serving'].includes(taskCondition(row, undefined)) &&
  (row.state < TaskState.ASSIGNED ? row.err === '' : firstAwaited(row) === undefined);

/** Whether nothing shows that the task is a server's, or that it was meant to be restarted. */
const mayBeOneTime = (view: View, row: TaskRow, { id, spec }: Service): boolean =>
  mayRunOnce(spec) &&
  isTriedOnce(spec.annotations) &&
  isTriedOnce(row.shared().serviceAnnotations) &&
  successionOf(row) === undefined &&
  !view.tasks.byService(id).some((each) => each.label(LISTENED_LABEL) !== undefined);

/** Whether a dependency is starting or down. One that has ended permanently is neither, because no restart would help. */
function isAway(view: View, server: Service, nowMs: number): boolean {
  if (isJob(server.spec)) return false;
  const isTaskAway = (row: TaskRow): boolean => {
    const node = view.nodes.get(row.nodeId);
    const condition = taskCondition(row, node);
    if (condition === 'serving') return nowMs < startEndsAtMs(server, row);
    if (condition === 'stopping') return !isNodeOrEngineDown(node);
    // The leader has yet to replace a failed task that is still wanted.
    return condition !== 'ended' || (isWanted(row) && hasFailed(row));
  };
  return isStopped(server.spec) || view.tasks.byService(server.id).some(isTaskAway);
}

/**
 * The label for a task that this report ends, if the exit is no ordinary crash.
 * @param registeredMs when the node's session began
 */
export function exitLabelOf(
  view: View,
  row: TaskRow,
  status: TaskStatus,
  { nowMs, registeredMs }: { readonly nowMs: number; readonly registeredMs: number },
): string | undefined {
  if (!hasExitError(status) || row.state > TaskState.RUNNING) return undefined;
  const [node, client] = [view.nodes.get(row.nodeId), view.services.get(row.serviceId)];
  if (node === undefined || !runsContainers(node)) return undefined;
  if (client === undefined || !hasComposeDefaults(client.spec.annotations)) return undefined;
  if (client.spec.task.restart?.condition === RestartPolicyRestartCondition.NONE) return undefined;
  // A Docker Engine reports its own restart, or its host's, as an exit. It then registers again.
  const mayBeInterrupted = supervisesPartly(node) && row.createdAtMs < registeredMs;
  const isOnce = !mayBeInterrupted && mayBeOneTime(view, row, client);
  // Which service a program needs is unknown. Only a declared one is worth the risk of repeating its work.
  const needed = [...view.services.all()].filter((each) => !isOnce || dependsOn(client, each));
  const isWaiting =
    taskCause(status) === undefined &&
    needed.some((server) => isStartingFor(view, server, client, nowMs));
  if (isWaiting) return EXITED_WAITING_LABEL;
  return isOnce && !needed.some((each) => isAway(view, each, nowMs))
    ? FINAL_FAILURE_LABEL
    : undefined;
}
