/** Reads what `Convergence` needs to judge services. */
import { engineOutageOf, outageMessage } from '../../model/nodes/engine-outage.ts';
import type { Reports } from '../../model/services/databases.ts';
import { isNodeOrEngineDown, isUp } from '../../model/tasks/task-condition.ts';
import { BRIEF } from '../../rpc/brief.ts';
import type { Node } from '../../wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../wire/gen/specs.ts';
import { NodeStatusState, TaskState, UpdateStatusUpdateState } from '../../wire/gen/types.ts';
import type { Control } from '../cluster.ts';
import type { Observation } from './convergence.ts';
import { isUnplaced, taskDiagnoser } from '../diagnosis/diagnose-task.ts';
import { nodeName } from '../diagnosis/diagnosis.ts';
import { dataAfterRollback } from '../diagnosis/diagnose-update.ts';

/** Limits the manager's work for one request, and the responses that are in memory at once. */
const SERVICES_PER_READ = 100;

/**
 * The observation is undefined for a service that no longer exists.
 *
 * @param readReports without it, the message of a rollback names only the data in the specs
 */
export async function* observeServices(
  control: Control,
  ids: readonly string[],
  readReports?: () => Promise<Reports>,
): AsyncGenerator<readonly [id: string, Observation | undefined], void> {
  for (let from = 0; from < ids.length; from += SERVICES_PER_READ) {
    const batch = ids.slice(from, from + SERVICES_PER_READ);
    const seen = await observeBatch(control, batch, readReports);
    for (const id of batch) yield [id, seen.get(id)];
  }
}

function whyDown({ status, description }: Node): string {
  const outage = status.state === NodeStatusState.DOWN ? undefined : engineOutageOf(description);
  return outage === undefined ? status.message : outageMessage(outage);
}

async function observeBatch(
  control: Control,
  ids: readonly string[],
  readReports: (() => Promise<Reports>) | undefined,
): Promise<ReadonlyMap<string, Observation>> {
  const filters = { serviceIds: ids };
  const [{ services }, { statuses }, { tasks }, current] = await Promise.all([
    control.ListServices({ filters: { idPrefixes: ids } }),
    control.ListServiceStatuses({ services: ids }),
    control.ListTasks({ filters }, { metadata: BRIEF }),
    control.ListTasks({ filters: { ...filters, upToDate: true } }, { metadata: BRIEF }),
  ]);
  const isAnyGlobal = services.some(({ spec }) => spec.mode?.case === 'global');
  // The statuses leave out tasks on nodes that are down, so the nodes are listed only if some may be.
  const counted = statuses.reduce((sum, { runningTasks }) => sum + runningTasks, 0);
  const mayBeDown = tasks.filter((task) => isUp(task, undefined)).length > counted;
  const mayBeLost = current.tasks.some(
    ({ desiredState, status }) =>
      desiredState === TaskState.SHUTDOWN && status.state <= TaskState.RUNNING,
  );
  const needsNodes = isAnyGlobal || mayBeDown || mayBeLost || tasks.some(isUnplaced);
  const { nodes } = needsNodes ? await control.ListNodes({}) : { nodes: [] };
  const rolledBack = services.filter(
    ({ updateStatus }) => updateStatus?.state === UpdateStatusUpdateState.ROLLBACK_COMPLETED,
  );
  const reports = rolledBack.length > 0 ? await readReports?.() : undefined;
  const namesData = rolledBack.some((each) => dataAfterRollback(each, [], reports) !== '');
  const allServices = namesData ? (await control.ListServices({})).services : [];
  const diagnose = await taskDiagnoser(control, tasks, nodes);
  const paused = nodes.filter(({ spec }) => spec.availability === NodeSpecAvailability.PAUSE);
  const pausedNodes = new Set(paused.map(({ id }) => id));
  const downNodes = new Map(
    nodes.filter(isNodeOrEngineDown).map((node) => [node.id, whyDown(node)]),
  );
  const nodeNames = new Map(nodes.map((node) => [node.id, nodeName(node)]));
  const upToDate = new Set(current.tasks.map((task) => task.id));
  const tasksOf = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  const statusOf = new Map(statuses.map((status) => [status.serviceId, status]));
  const observed = services.map((service): [string, Observation] => [
    service.id,
    {
      service,
      desiredTasks: statusOf.get(service.id)?.desiredTasks ?? 0,
      completedTasks: statusOf.get(service.id)?.completedTasks ?? 0,
      tasks: tasksOf.get(service.id) ?? [],
      upToDate,
      pausedNodes: service.spec.mode?.case === 'global' ? pausedNodes : new Set(),
      downNodes,
      nodeNames,
      allServices,
      reports,
      diagnose,
    },
  ]);
  return new Map(observed);
}
