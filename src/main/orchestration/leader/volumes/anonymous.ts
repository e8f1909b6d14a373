/** Which earlier task has the anonymous volumes that a task continues with (ANON1 to ANON3, ANON7, ANON8). */
import { asksForOverlap } from '../../../../shared/model/data/data-sharing.ts';
import { keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { staysOnWatchedHost } from '../../../../shared/model/data/host-watchers.ts';
import {
  isSameContainer,
  VOLUMES_FROM_LABEL,
  DATA_FROM_LABEL,
} from '../../../../shared/model/data/node-data.ts';
import type { Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState, UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { anonymousVolumesOf } from '../../../workloads/volumes/node-data/stored.ts';
import type { VolumeWait } from '../services/core/volume-wait.ts';
import { rowsOf } from '../rows.ts';
import { configOf } from '../services/core/rules.ts';
import { couldNotPrepare, newestFirst, lastReportMs } from '../services/core/tasks.ts';
import { hasStarted } from './evidence.ts';
import { startsFirstByDefault } from '../../../../shared/model/services/routed-updates.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { keepsWrites } from '../../../../shared/model/data/sent-masks.ts';
import { isWatched } from '../../../workloads/volumes/node-data/kept-volumes.ts';
import { bindingsOf, claimantOf } from '../../../workloads/volumes/bindings.ts';
import { awaitedUntilMs, NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { hasEnded, isDead, isDrained, isWanted } from '../../../../shared/model/states.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { placeOf } from '../../../workloads/volumes/stored.ts';

const { ROLLBACK_STARTED, ROLLBACK_PAUSED, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;
const ROLLED_BACK: ReadonlySet<UpdateStatusUpdateState | undefined> = new Set([
  ROLLBACK_STARTED,
  ROLLBACK_PAUSED,
  ROLLBACK_COMPLETED,
]);

/** A node reports a task's last writes before its end, but in another call. */
export const REPORT_MS = 1000;

export const hasAnonymousVolumes = (view: View, service: Service): boolean =>
  anonymousVolumesOf(view, service, { ofAnyImage: true }).length > 0;

const mayHoldVolumes = (row: TaskRow): boolean =>
  row.desiredState < TaskState.REMOVE && hasStarted(row);

/** The task of a slot that must outlive the history limit, because it holds the volumes, may have written a file, or names the watched host. */
export const volumeHolderIn = (
  view: View,
  service: Service,
  rows: readonly TaskRow[],
): TaskRow | undefined =>
  hasAnonymousVolumes(view, service) ||
  keptVersionsOf(service.spec.task).some(({ writes }) => writes) ||
  staysOnWatchedHost(service.spec)
    ? newestFirst(rows).find(mayHoldVolumes)
    : undefined;

/** The earlier tasks of the slot, newest first; none unless the service has anonymous volumes. */
function earlierTasks(view: View, service: Service, row: TaskRow): readonly TaskRow[] {
  if (!hasAnonymousVolumes(view, service)) return [];
  const rows = newestFirst(rowsOf(view, service.id, row.slot === 0 ? row.nodeId : row.slot));
  return rows.slice(rows.findIndex(({ id }) => id === row.id) + 1);
}

/** The slot's last task that ran, if this one restarts it unchanged. A rollback skips the tasks that it undoes. */
function predecessorAmong(
  view: View,
  earlier: readonly TaskRow[],
  service: Service,
  row: TaskRow,
): TaskRow | undefined {
  const isAlike = (other: TaskRow): boolean =>
    isSameContainer(other.shared().spec, row.shared().spec);
  const isRollback = ROLLED_BACK.has(service.updateStatus?.state);
  const last = earlier.find((other) => mayHoldVolumes(other) && (!isRollback || isAlike(other)));
  if (last === undefined || !isAlike(last)) return undefined;
  const config = configOf(service);
  const isDefault = startsFirstByDefault(service.spec, config);
  const startsFirst = isDefault ? isWatched(view, last) : asksForOverlap(config);
  // Both would run at once.
  return startsFirst && isWanted(last) && !hasEnded(last) ? undefined : last;
}

/** Whether the service has anonymous volumes that are kept once a task has written to them. */
export const mayKeepVolumes = (view: View, service: Service): boolean =>
  hasComposeDefaults(service.spec.annotations) &&
  anonymousVolumesOf(view, service, { ofAnyImage: true }).some((target) =>
    keepsWrites(service.spec, target),
  );

/** The slot's last task that ran, whatever its spec, if it may have written data that no record knows yet. */
function lastWriterAmong(
  view: View,
  earlier: readonly TaskRow[],
  service: Service,
): TaskRow | undefined {
  // After a failed start-first update, the task that runs is not the newest.
  const last =
    earlier.find((row) => mayHoldVolumes(row) && isWanted(row) && !hasEnded(row)) ??
    earlier.find(mayHoldVolumes);
  if (last === undefined || !isWatched(view, last) || !mayKeepVolumes(view, service))
    return undefined;
  const config = configOf(service);
  const runsBeside =
    asksForOverlap(config) &&
    !startsFirstByDefault(service.spec, config) &&
    isWanted(last) &&
    !hasEnded(last);
  return runsBeside ? undefined : last;
}

/** Holds a task until it is known whether its predecessor has left data in an anonymous volume (ANON8). */
export function waitForLastWrites(
  view: View,
  service: Service,
  row: TaskRow,
  beside: TaskRow | undefined,
): VolumeWait | undefined {
  const last = lastWriterAmong(view, earlierTasks(view, service, row), service);
  const node = view.nodes.get(last?.nodeId ?? '');
  if (last === undefined || node === undefined || last.id === beside?.id) return undefined;
  const silent = { text: '', untilMs: Infinity, isMisplaced: false };
  if (!isDead(node) && !hasEnded(last)) return silent;
  if (node.id === row.nodeId || bindingsOf(view, claimantOf(row)).length > 0) return undefined;
  if (hasEnded(last)) return { ...silent, untilMs: lastReportMs(last) + REPORT_MS };
  if (node.status.message !== NODE_MESSAGE.hostShutdown || isDrained(node)) return undefined;
  const text =
    `${CAUSE_WORDS.volume}data that its last task may have left in an anonymous volume on node ` +
    `${placeOf(node).hostname} (down: ${node.status.message}). ` +
    'Unless the node is back soon, the task starts without that data. To start it now, drain the node';
  return { ...silent, text, untilMs: awaitedUntilMs(node) };
}

/** The node that has the anonymous volumes for a task that waits for a node. */
export function preferredNodeOf(view: View, row: TaskRow): string | undefined {
  const service = row.nodeId === '' ? view.services.get(row.serviceId) : undefined;
  if (service === undefined) return undefined;
  const earlier = earlierTasks(view, service, row);
  const last =
    lastWriterAmong(view, earlier, service) ?? predecessorAmong(view, earlier, service, row);
  const node = view.nodes.get(last?.nodeId ?? '');
  if (node === undefined || isEngineNode(node)) return undefined;
  // One replica among several is better off without its volume than on a node that rejects it.
  const { mode } = service.spec;
  const isOneOfMany = mode?.case === 'replicated' && mode.value.replicas > 1n;
  return isOneOfMany && earlier[0] !== undefined && couldNotPrepare(earlier[0])
    ? undefined
    : node.id;
}

/** The task as its node gets it. Both `task` and the result are undefined where that is the stored task. */
export function withVolumesFrom(
  view: View,
  row: TaskRow,
  task: Task | undefined,
): Task | undefined {
  const service = row.state > TaskState.STARTING ? undefined : view.services.get(row.serviceId);
  if (service === undefined) return task;
  const earlier = earlierTasks(view, service, row);
  if (earlier.length === 0) return task;
  const labelFor = (key: string, from: TaskRow | undefined): Record<string, string> =>
    from?.nodeId !== row.nodeId ? {} : { [key]: from.id };
  const added = {
    ...labelFor(VOLUMES_FROM_LABEL, predecessorAmong(view, earlier, service, row)),
    ...labelFor(DATA_FROM_LABEL, lastWriterAmong(view, earlier, service)),
  };
  const node = view.nodes.get(row.nodeId);
  if (node === undefined || isEngineNode(node)) return task;
  const whole = task ?? row.toTask();
  const labels = { ...whole.annotations.labels, ...added };
  return { ...whole, annotations: { ...whole.annotations, labels } };
}
