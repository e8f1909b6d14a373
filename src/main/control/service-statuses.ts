/** Counts a service's running and desired tasks from rows, without decoding them. */
import { isNodeDown, isUp } from '../../shared/model/task-condition.ts';
import type {
  ListServiceStatusesRequest,
  ListServiceStatusesResponse,
  ListServiceStatusesResponseServiceStatus,
} from '../../shared/wire/gen/control.ts';
import type { Node, Service } from '../../shared/wire/gen/objects.ts';
import { TaskState } from '../../shared/wire/gen/types.ts';
import type { SlotKey } from '../leader/services/core/ledger.ts';
import { restartOf } from '../leader/services/core/restart.ts';
import { type Rules, rulesOf } from '../leader/services/core/rules.ts';
import { gateOf, slotOf } from '../leader/services/core/survey.ts';
import { endedByItself, hasEnded, isWanted, newestFirst } from '../leader/services/core/tasks.ts';
import type { Handlers } from '../rpc/service.ts';
import type { TaskRow, View } from '../store/view.ts';
import type { ControlContext } from './context.ts';
import { wasInterrupted } from '../../shared/model/task-cause.ts';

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

/** Returns a task's node only if it is down, so that each node of a large service is judged once. */
export function downNodes(view: View): (task: TaskRow) => Node | undefined {
  const known = new Map<string, Node | undefined>();
  const read = (id: string): Node | undefined => {
    const node = view.nodes.get(id);
    return isNodeDown(node) ? node : undefined;
  };
  return ({ nodeId }) => known.getOrInsertComputed(nodeId, read);
}

function status(view: View, serviceId: string): ServiceStatus {
  const service = view.services.get(serviceId);
  const tasks = view.tasks.byService(serviceId);
  const nodeOf = downNodes(view);
  const runningTasks = count(tasks, (task) => isUp(task, nodeOf(task)));
  return { serviceId, runningTasks, ...desiredAndCompleted(view, service, tasks) };
}

export function desiredAndCompleted(
  view: View,
  service: Service | undefined,
  tasks: readonly TaskRow[],
): Pick<ServiceStatus, 'desiredTasks' | 'completedTasks'> {
  const mode = service?.spec.mode;
  if (service === undefined || mode === undefined) return { desiredTasks: 0, completedTasks: 0 };
  if (mode.case === 'replicated') {
    return { desiredTasks: asNumber(mode.value.replicas), completedTasks: 0 };
  }
  const rules = rulesOf(service);
  const present = tasks.filter(
    (task) =>
      task.desiredState < TaskState.REMOVE && (!rules.isJob || rules.isFresh(task, undefined)),
  );
  const completed = rules.isJob ? completedSlots(present, rules) : new Set<SlotKey>();
  const completedTasks = completed.size;
  if (mode.case === 'replicatedJob') {
    return { desiredTasks: asNumber(mode.value.maxConcurrent), completedTasks };
  }
  return {
    desiredTasks: wantedNodes(view, present, rules).difference(completed).size,
    completedTasks,
  };
}

/**
 * The slots that have completed and have no active task. A node that was down may report a
 * completion late.
 */
function completedSlots(tasks: readonly TaskRow[], rules: Rules): ReadonlySet<SlotKey> {
  const slots = new Set<SlotKey>();
  for (const task of tasks) if (task.state === TaskState.COMPLETE) slots.add(slotOf(task, rules));
  for (const task of tasks)
    if (isWanted(task) && !hasEnded(task)) slots.delete(slotOf(task, rules));
  return slots;
}

/** The nodes where a task is meant to run, or would be if it had not ended permanently. */
function wantedNodes(view: View, tasks: readonly TaskRow[], rules: Rules): ReadonlySet<SlotKey> {
  const isOpen = ({ nodeId }: TaskRow): boolean => gateOf(view.nodes.get(nodeId), rules) === 'open';
  const counting = tasks.filter(
    (task) => isWanted(task) || ((endedByItself(task) || wasInterrupted(task)) && isOpen(task)),
  );
  const nodes = new Set(counting.map(({ nodeId }) => nodeId));
  if (!rules.isJob) return nodes;
  // A job's final failure outlasts a drain or the loss of the node.
  for (const [nodeId, rows] of Map.groupBy(tasks, (task) => task.nodeId))
    if (!restartOf(newestFirst(rows), rules).again) nodes.add(nodeId);
  return nodes;
}

/** Clamps a count to a safe integer; no cluster has that many tasks. */
function asNumber(amount: bigint): number {
  return Number(amount < Number.MAX_SAFE_INTEGER ? amount : Number.MAX_SAFE_INTEGER);
}

function count(tasks: readonly TaskRow[], wanted: (task: TaskRow) => boolean): number {
  return tasks.reduce((sum, task) => sum + (wanted(task) ? 1 : 0), 0);
}
