/** Whether the cluster is as its specs say, told from what is stored and the specs alone. */
import type { TaskRow, View } from '../../../src/main/cluster/store/view.ts';
import type { Service } from '../../../src/shared/wire/gen/objects.ts';
import { deviceName, hostPorts } from './room.ts';
import { isMortal } from './specs.ts';
import {
  RestartPolicyRestartCondition,
  TaskState,
  UpdateStatusUpdateState,
} from '../../../src/shared/wire/gen/types.ts';
import {
  configOf,
  endedByItself,
  getsTask,
  hasEnded,
  isAlive,
  isFresh,
  isGlobal,
  isJob,
  isWanted,
  newestFirst,
  slotOf,
  startsFirst,
} from './model.ts';

const { UPDATING, ROLLBACK_STARTED } = UpdateStatusUpdateState;
const { ANY, NONE, ON_FAILURE } = RestartPolicyRestartCondition;

/** Tasks that are kept of a slot beside its history: the one that runs, and the one before it. */
const KEPT_BESIDE_HISTORY = 2;

/** What of the cluster is not as its specs say; undefined when all is. */
export function unrest(view: View): string | undefined {
  for (const service of view.services.all()) {
    const what = unrestOf(service, view);
    if (what !== undefined) return `${service.spec.annotations.name} ${what}`;
  }
  for (const { id, description } of view.nodes.all()) {
    const offered = new Set((description?.resources?.generic ?? []).map(deviceName));
    const rows = view.tasks.byNode(id).filter(isAlive);
    const held = rows.flatMap((row) => row.toTask().assignedGenericResources).map(deviceName);
    const gone = held.find((name) => !offered.has(name));
    if (gone !== undefined) return `a task on ${id} has ${gone}, which is not there`;
  }
  const stray = [...view.tasks.all()].find((row) => !isWanted(row) && !hasEnded(row));
  return stray === undefined ? undefined : `${stray.id} has not stopped`;
}

function unrestOf(service: Service, view: View): string | undefined {
  const state = service.updateStatus?.state;
  const isUpdating = state === UPDATING || state === ROLLBACK_STARTED;
  const isBlocked = isUpdating && waitsBesideOld(service, view);
  if (isUpdating && !isBlocked && !waitsForRoom(service, view)) return 'is being updated';
  if (isUpdating !== reportsStall(service, view)) {
    return isUpdating
      ? 'does not report why its update is stalled'
      : 'reports a stall that is over';
  }
  // What waits for their room may run yet.
  if (view.tasks.byService(service.id).some((row) => isToEnd(row) && !lacksDevice(row, view)))
    return 'has a task that is yet to end';
  const slots = Map.groupBy(
    view.tasks.byService(service.id).filter((row) => row.desiredState < TaskState.REMOVE),
    (row) => slotOf(row, service),
  );
  const waiting = isBlocked ? waitingSlots([...slots.values()], service, view) : new Set();
  let settled = 0;
  for (const rows of slots.values()) {
    if (waiting.has(rows) || isSettled(rows, service, view)) settled += 1;
    const most = historyOf(service, view) + KEPT_BESIDE_HISTORY;
    if (rows.length > most) return `has ${rows.length} tasks in a slot, of ${most}`;
  }
  const { least, most } = slotsOf(service, view);
  const isRight = settled >= least && settled <= most;
  return isRight ? undefined : `has ${settled} of ${least} slots as they should be`;
}

/** Whether a task runs, or is about to, that ends by itself. */
const isToEnd = (row: TaskRow): boolean =>
  row.nodeId !== '' && isWanted(row) && !hasEnded(row) && isMortal(row.shared().spec);

const isPlaced = ({ state, err }: TaskRow): boolean => state > TaskState.PENDING || err === '';

/** Whether an update has replaced all that it could, and some new tasks find no node. */
function waitsForRoom(service: Service, view: View): boolean {
  const alive = view.tasks.byService(service.id).filter(isAlive);
  return alive.every((row) => isFresh(row, service, view)) && !alive.every(isPlaced);
}

/** Whether a start-first update has to wait: a node has no device or host port for a new task beside the old one. */
function waitsBesideOld(service: Service, view: View): boolean {
  if (!startsFirst(service) || !isGlobal(service)) return false;
  return view.tasks.byService(service.id).some((row) => isWanted(row) && lacksRoom(row, view));
}

function lacksRoom(row: TaskRow, view: View): boolean {
  if (isPlaced(row)) return false;
  const running = aliveIn(view.tasks.byNode(row.nodeId)).filter(isPlaced);
  const taken = new Set(running.flatMap(hostPorts));
  return lacksDevice(row, view) || hostPorts(row).some((port) => taken.has(port));
}

/** Whether the status message reports a stall, with the error of a task that has no node (SVC40). */
function reportsStall({ id, updateStatus }: Service, view: View): boolean {
  const [, reason = ''] = (updateStatus?.message ?? '').split('; stalled: ');
  return view.tasks
    .byService(id)
    .some((row) => isWanted(row) && !isPlaced(row) && reason.includes(row.err));
}

/**
 * The slots that a stalled start-first update may leave unfinished: those whose new task lacks room beside the
 * running old one and, only if those hold every permit, those that still have their old task alone.
 */
function waitingSlots(
  slots: readonly (readonly TaskRow[])[],
  service: Service,
  view: View,
): ReadonlySet<readonly TaskRow[]> {
  const isNew = (row: TaskRow): boolean => isFresh(row, service, view);
  const isBlocked = (row: TaskRow): boolean => isNew(row) && lacksRoom(row, view);
  const blocked = slots.filter((rows) => {
    const [newest, ...old] = aliveIn(rows);
    const isServed = old.length <= 1 && old.every((row) => !isNew(row) && isPlaced(row));
    return newest !== undefined && isBlocked(newest) && isServed;
  });
  const parallelism = configOf(service)?.parallelism ?? 1;
  if (parallelism === 0 || blocked.length < parallelism) return new Set(blocked);
  const due = slots.filter((rows) => aliveIn(rows).length <= 1 && !aliveIn(rows).some(isNew));
  return new Set([...blocked, ...due]);
}

const aliveIn = (rows: readonly TaskRow[]): readonly TaskRow[] => newestFirst(rows.filter(isAlive));

function hasNoDeviceFree(nodeId: string, view: View): boolean {
  const running = view.tasks.byNode(nodeId).filter(isAlive);
  const held = running.flatMap((row) => row.toTask().assignedGenericResources);
  return held.length === view.nodes.get(nodeId)?.description?.resources?.generic.length;
}

/** Whether a task can't have the device that it asks of its node: old tasks of other services may keep all for good. */
const lacksDevice = (row: TaskRow, view: View): boolean =>
  !isPlaced(row) &&
  (row.shared().spec.resources?.reservations?.generic.length ?? 0) > 0 &&
  hasNoDeviceFree(row.nodeId, view);

/** Whether a slot has one task that is as the service wants it, or none and may have no other. */
function isSettled(rows: readonly TaskRow[], service: Service, view: View): boolean {
  const fresh = newestFirst(rows).filter((row) => isFresh(row, service, view));
  const alive = rows.filter(isAlive);
  const goal = isJob(service) ? TaskState.COMPLETE : TaskState.RUNNING;
  const good = fresh.filter((row) => (isJob(service) || isWanted(row)) && row.state === goal);
  if (good.length > 0) return good.length === 1 && alive.every((row) => good.includes(row));
  if (alive.length === 1 && alive.every((row) => fresh.includes(row) && lacksDevice(row, view)))
    return true;
  // The old one stays for good where no new one has prepared (SVC80) or, with start-first, is proven.
  const isUnreplaced = startsFirst(service) || fresh.some(neverStarted);
  const stays = alive.length === 1 && isUnreplaced && alive[0]?.state === TaskState.RUNNING;
  return (alive.length === 0 || stays) && !isJob(service) && mayEndThere(fresh, service);
}

const neverStarted = ({ state }: TaskRow): boolean =>
  state !== TaskState.COMPLETE && state !== TaskState.FAILED;

/** Whether the restart policy lets nothing follow, by the tasks that ended by themselves. @param fresh newest first */
function mayEndThere(fresh: readonly TaskRow[], service: Service): boolean {
  const ended = fresh.filter(endedByItself);
  const [newest] = ended;
  // What is to run once and was taken from its node may have run.
  const isOnce = fresh[0]?.shared().spec.restart?.condition === NONE;
  if (newest === undefined) return isOnce && !isGlobal(service);
  const { condition = ANY, maxAttempts = 0 } = newest.shared().spec.restart ?? {};
  if (condition === NONE) return true;
  if (condition === ON_FAILURE && newest.state === TaskState.COMPLETE) return true;
  return maxAttempts > 0 && ended.length > maxAttempts;
}

/** How many slots there are to be: at least as many as there is room for at once. */
function slotsOf(service: Service, view: View): { readonly least: number; readonly most: number } {
  const { mode, task } = service.spec;
  const open = [...view.nodes.all()].filter((node) => getsTask(node, service)).length;
  let most = open;
  if (mode?.case === 'replicatedJob') most = Number(mode.value.totalCompletions);
  if (mode?.case === 'replicated') most = Number(mode.value.replicas);
  const perNode = task.placement?.maxReplicas ?? 0;
  return { least: perNode === 0 ? most : Math.min(most, open * perNode), most };
}

/** Ended tasks that are kept of each slot: as many as the cluster says, and as many as attempts are counted. */
function historyOf(service: Service, view: View): number {
  const [cluster] = view.clusters.all();
  const attempts = service.spec.task.restart?.maxAttempts ?? 0;
  return Math.max(cluster?.spec.orchestration.taskHistoryRetentionLimit ?? 0, attempts);
}
