/**
 * Decides whether a task restarts its slot's last one, and so gets the files that it wrote outside its mounts, as a
 * restarted container has them under Compose (SVC150). The node moves those files: see `writable-layers.ts`.
 */
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { isSameTask } from '../../../../shared/model/services/dirty.ts';
import { hasEnded, isKept, isWanted } from '../../../../shared/model/states.ts';
import type { Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { hasHold, isSurvivorOf } from '../../../workloads/volumes/backups/held-services.ts';
import { rowsOf } from '../rows.ts';
import { lastReportMs, newestFirst } from '../services/core/tasks.ts';
import { hasContainerId, hasStarted } from './evidence.ts';

function keepsFiles(row: TaskRow): boolean {
  const { serviceAnnotations, spec } = row.shared();
  if (!hasComposeDefaults(serviceAnnotations) || row.jobIteration >= 0) return false;
  return spec.runtime?.case === 'container' && !spec.runtime.value.readOnly;
}

const mayHaveRun = (row: TaskRow): boolean => isKept(row) && hasStarted(row);

/**
 * The tasks of a slot that must outlive the history limit, because their containers may still have the files.
 * The last one may have failed before its start, as in a reboot.
 */
export function fileHoldersIn(
  { spec }: Service,
  rows: readonly TaskRow[],
): (TaskRow | undefined)[] {
  if (!hasComposeDefaults(spec.annotations)) return [];
  const ended = newestFirst(rows).filter(
    (row) =>
      row.state > TaskState.STARTING && mayHaveRun(row) && isSameTask(row.shared().spec, spec.task),
  );
  return [ended[0], ended.find(hasContainerId)];
}

/** Whether a task has kept running beside a newer one, as in a start-first update that has failed. */
const hasOutlived = (old: TaskRow, newer: TaskRow): boolean =>
  hasEnded(newer) && (!hasEnded(old) || lastReportMs(old) > lastReportMs(newer));

/**
 * The tasks that this one restarts, the last first; all were on one node. There can be several, because only that node
 * knows which of them got as far as starting a container.
 */
function restartedBy(view: View, row: TaskRow): readonly TaskRow[] {
  if (row.serviceId === '' || !keepsFiles(row)) return [];
  const rows = rowsOf(view, row.serviceId, row.slot === 0 ? row.nodeId : row.slot);
  const isAlike = (other: TaskRow): boolean => isSameTask(other.shared().spec, row.shared().spec);
  const started = newestFirst(rows).filter((other) => other.id !== row.id && mayHaveRun(other));
  const last = started.find(isAlike);
  if (last === undefined || (isWanted(last) && !hasEnded(last))) return [];
  const runs = started.splice(started.indexOf(last));
  const hasNotRun = (newer: TaskRow): boolean =>
    newer.nodeId === last.nodeId && hasEnded(newer) && !hasContainerId(newer);
  if (!started.every((newer) => hasNotRun(newer) || hasOutlived(last, newer))) return [];
  const end = runs.findIndex((run) => run.nodeId !== last.nodeId || !isAlike(run));
  return end === -1 ? runs : runs.slice(0, end);
}

/** In a restored cluster, the slot's last node if the task may start there, as it may on no new one (BAK142). */
function survivorOf(view: View, { serviceId, slot }: TaskRow): string | undefined {
  if (!hasHold(view, serviceId)) return undefined;
  const rows = newestFirst(rowsOf(view, serviceId, slot));
  return rows.find(({ nodeId }) => isSurvivorOf(view, serviceId, nodeId))?.nodeId;
}

/** The node that has the files for a task that waits for a node, or that has run its slot before a cluster restore. */
export const restartNodeOf = (view: View, row: TaskRow): string | undefined =>
  row.nodeId === '' ? (restartedBy(view, row)[0]?.nodeId ?? survivorOf(view, row)) : undefined;

/** The task as its node gets it. Both `task` and the result are undefined where that is the stored task. */
export function withRestartLabel(
  view: View,
  row: TaskRow,
  task: Task | undefined,
): Task | undefined {
  const earlier = row.state > TaskState.STARTING ? [] : restartedBy(view, row);
  if (earlier[0]?.nodeId !== row.nodeId) return task;
  const node = view.nodes.get(row.nodeId);
  if (node === undefined || isEngineNode(node)) return task;
  const whole = task ?? row.toTask();
  const ids = earlier.map(({ id }) => id).join(',');
  const labels = { ...whole.annotations.labels, [LABELS.restarts.key]: ids };
  return { ...whole, annotations: { ...whole.annotations, labels } };
}
