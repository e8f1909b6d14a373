/** Counts a service's running and desired tasks from rows, without decoding them. */
import { isUp } from '../../../shared/model/tasks/task-condition.ts';
import type {
  ListServiceStatusesRequest,
  ListServiceStatusesResponse,
  ListServiceStatusesResponseServiceStatus,
} from '../../../shared/wire/gen/control.ts';
import { desiredAndCompleted } from '../leader/services/core/counts.ts';
import type { Handlers } from '../../cluster/rpc/service.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import type { ControlContext } from './context.ts';
import { downNodes } from './down-nodes.ts';

type ServiceStatus = ListServiceStatusesResponseServiceStatus;

/** After this time, counting continues in the next turn of the event loop. */
const TURN_MS = 2;

export function serviceStatusHandlers(
  context: ControlContext,
): Pick<Handlers<'Control'>, 'ListServiceStatuses'> {
  return {
    ListServiceStatuses: (request, _caller, { signal }) => statuses(context, request, signal),
  };
}

/** One status per requested ID, in request order. */
async function statuses(
  { store, nextTurn }: ControlContext,
  { services }: ListServiceStatusesRequest,
  signal: AbortSignal,
): Promise<ListServiceStatusesResponse> {
  const counted: ServiceStatus[] = [];
  let untilMs = performance.now() + TURN_MS;
  for (const serviceId of services) {
    counted.push(store.view((view) => status(view, serviceId)));
    if (performance.now() < untilMs) continue;
    await nextTurn();
    signal.throwIfAborted();
    untilMs = performance.now() + TURN_MS;
  }
  return { statuses: counted };
}

function status(view: View, serviceId: string): ServiceStatus {
  const service = view.services.get(serviceId);
  const tasks = view.tasks.byService(serviceId);
  const nodeOf = downNodes(view);
  const runningTasks = count(tasks, (task) => isUp(task, nodeOf(task)));
  return { serviceId, runningTasks, ...desiredAndCompleted(view, service, tasks) };
}

function count(tasks: readonly TaskRow[], wanted: (task: TaskRow) => boolean): number {
  return tasks.reduce((sum, task) => sum + (wanted(task) ? 1 : 0), 0);
}
