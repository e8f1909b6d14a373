/**
 * The terms of the services' SPEC.md, defined a second time for the checks. Nothing here comes from the
 * leader: a check that used the leader's own predicate would pass whenever that predicate is wrong.
 */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type { TaskRow, View } from '../../../src/main/cluster/store/view.ts';
import { NODE_MESSAGE } from '../../../src/shared/model/nodes/node-status.ts';
import { millisOf } from '../../../src/shared/model/time.ts';
import { UNFIT_MESSAGE } from '../../../src/shared/model/tasks/unfit.ts';
import type { Node, Service } from '../../../src/shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
  type UpdateConfig,
  UpdateConfigUpdateOrder,
  UpdateStatusUpdateState,
} from '../../../src/shared/wire/gen/types.ts';

const { NEW, READY, RUNNING, COMPLETE, FAILED, REJECTED } = TaskState;
const { ROLLBACK_STARTED, ROLLBACK_PAUSED } = UpdateStatusUpdateState;

export const DEFAULT_RESTART_DELAY_MS = 5000;

const WANTED = new Set<TaskState>([NEW, READY, RUNNING, COMPLETE]);

export const isWanted = (row: TaskRow): boolean => WANTED.has(row.desiredState);

export const hasEnded = (row: TaskRow): boolean => row.state >= COMPLETE;

export const isAlive = (row: TaskRow): boolean => isWanted(row) && !hasEnded(row);

/** SVC1: it was not stopped, lost with its node, or evicted. */
export const endedByItself = ({ state, message }: TaskRow): boolean =>
  [COMPLETE, FAILED, REJECTED].some((end) => end === state) && message !== UNFIT_MESSAGE;

/** SVC1: the restart policy lets nothing follow this task, which ended by itself. */
export function isFinal(row: TaskRow): boolean {
  const { NONE, ON_FAILURE } = RestartPolicyRestartCondition;
  const condition = row.shared().spec.restart?.condition;
  return condition === NONE || (condition === ON_FAILURE && row.state === COMPLETE);
}

export const lastReportMs = (row: TaskRow): number => row.appliedAtMs || row.statusAtMs;

export const newestFirst = (rows: readonly TaskRow[]): TaskRow[] =>
  rows.toSorted(
    (a, b) =>
      b.createdAtMs - a.createdAtMs || a.desiredState - b.desiredState || b.version - a.version,
  );

export const isDead = (node: Node | undefined): boolean =>
  (node?.status.state ?? NodeStatusState.DOWN) === NodeStatusState.DOWN;

const keepsTasks = ({ status }: Node): boolean =>
  status.message === NODE_MESSAGE.heldAlone || status.message === NODE_MESSAGE.heldWithMost;

export const isLost = (node: Node | undefined): boolean =>
  node === undefined ||
  node.spec.availability === NodeSpecAvailability.DRAIN ||
  (isDead(node) && !keepsTasks(node));

export const isGlobal = ({ spec }: Service): boolean =>
  (spec.mode?.case ?? '').startsWith('global');

export const isJob = ({ spec }: Service): boolean => (spec.mode?.case ?? '').endsWith('Job');

export const slotOf = (row: TaskRow, service: Service): string =>
  isGlobal(service) ? row.nodeId : String(row.slot);

/** All tasks of the task's slot, the task included unless it was deleted. */
export function slotRows(row: TaskRow, service: Service, view: View): readonly TaskRow[] {
  if (!isGlobal(service)) return view.tasks.bySlot(service.id, row.slot);
  return view.tasks.byNode(row.nodeId).filter(({ serviceId }) => serviceId === service.id);
}

/** Only for the constraints that the simulation writes. */
export const meetsConstraints = (node: Node, { spec }: Service): boolean =>
  (spec.task.placement?.constraints ?? []).every((constraint) => {
    if (constraint === 'node.id==stopped') return false;
    const [, label, value] = /^node\.labels\.(\w+) == (\w+)$/.exec(constraint) ?? [];
    assert.ok(label !== undefined, `the model cannot evaluate ${constraint}`);
    return node.spec.annotations.labels[label] === value;
  });

/** SVC16: a global service's task on this node may stay. */
export const mayKeepTask = (node: Node | undefined, service: Service): boolean =>
  node !== undefined && !isLost(node) && meetsConstraints(node, service);

/** SVC15: this node gets a task of a global service. */
export const getsTask = (node: Node, service: Service): boolean =>
  mayKeepTask(node, service) &&
  !isDead(node) &&
  node.spec.availability === NodeSpecAvailability.ACTIVE;

/** The task is as its service wants it. Another placement does not matter on a node that meets the constraints. */
export function isFresh(row: TaskRow, service: Service, view: View): boolean {
  if (isJob(service)) return row.jobIteration === (service.jobStatus?.jobIteration.index ?? 0);
  if (row.specVersion === service.specVersion?.index) return true;
  const { placement: has, ...actual } = row.shared().spec;
  const { placement: wants, ...wanted } = service.spec.task;
  const node = view.nodes.get(row.nodeId);
  const endpoint = row.endpoint();
  return (
    isDeepStrictEqual(actual, wanted) &&
    (isDeepStrictEqual(has, wants) || (node !== undefined && meetsConstraints(node, service))) &&
    (endpoint === undefined || isDeepStrictEqual(endpoint.spec, service.spec.endpoint))
  );
}

/** The settings of the update or rollback in progress, or of the next update. */
export const configOf = ({ spec, updateStatus }: Service): UpdateConfig | undefined =>
  [ROLLBACK_STARTED, ROLLBACK_PAUSED].some((state) => state === updateStatus?.state)
    ? spec.rollback
    : spec.update;

export const startsFirst = (service: Service): boolean =>
  configOf(service)?.order === UpdateConfigUpdateOrder.START_FIRST;

/** Whether an update began after this time. One that is due has no status yet. */
export const isUpdatedAfter = ({ updateStatus }: Service, ms: number): boolean =>
  updateStatus === undefined || millisOf(updateStatus.startedAt) > ms;

/** SVC50: the task that this one was created to replace in a move. */
export const movedFrom = (row: TaskRow): string | undefined =>
  row.toTask().annotations.labels['com.skein.moved-from'];

/** A task that fails keeps the message of its last step. */
export const neverRan = ({ state, message }: TaskRow): boolean =>
  state === TaskState.REJECTED || (state === TaskState.FAILED && message === 'starting');
