/** Many programs exit until their broker or database listens, and rely on being restarted. That is no crash (MNG84, MNG93). */
import { isJob } from '../../../../shared/model/checks/service-checks.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { dependsOn } from '../../../../shared/model/depends-on.ts';
import { runsContainers } from '../../../../shared/model/data/host-paths.ts';
import {
  awaitedPorts,
  hasHealthCheck,
  START_TIMEOUT_LABEL,
  startTimeoutMsOf,
} from '../../../../shared/model/readiness.ts';
import { successionOf } from '../../../../shared/model/services/succession.ts';
import { hasFailed } from '../../../../shared/model/states.ts';
import {
  firstAwaited,
  hasExitError,
  taskCause,
} from '../../../../shared/model/tasks/task-cause.ts';
import { isServing, taskCondition } from '../../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import {
  RestartPolicyRestartCondition,
  TaskState,
  type TaskStatus,
} from '../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';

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

/** Whether this report ends a task while a service that it may need is starting. Which one it needs is unknown. */
export function isWaitingExit(
  view: View,
  row: TaskRow,
  status: TaskStatus,
  nowMs: number,
): boolean {
  if (!hasExitError(status) || taskCause(status) !== undefined) return false;
  if (row.state > TaskState.RUNNING) return false;
  const [node, client] = [view.nodes.get(row.nodeId), view.services.get(row.serviceId)];
  if (node === undefined || !runsContainers(node)) return false;
  if (client === undefined || !hasComposeDefaults(client.spec.annotations)) return false;
  if (client.spec.task.restart?.condition === RestartPolicyRestartCondition.NONE) return false;
  return Iterator.from(view.services.all()).some((server) =>
    isStartingFor(view, server, client, nowMs),
  );
}
