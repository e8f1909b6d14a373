/** The files that containers had written, and that a node has set aside for those of a sent archive (SENT3). */
import { archivesOf, KEPT_FILES_LABEL } from '../../../../shared/model/data/sent-archives.ts';
import type { TaskMounts } from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';

export function noteKeptFiles(tx: Transaction, { taskId, keptFiles }: TaskMounts): void {
  const task = keptFiles.length === 0 ? undefined : tx.tasks.get(taskId)?.toTask();
  const text = JSON.stringify(keptFiles);
  if (task === undefined || task.annotations.labels[KEPT_FILES_LABEL] === text) return;
  const labels = { ...task.annotations.labels, [KEPT_FILES_LABEL]: text };
  tx.tasks.update({ ...task, annotations: { ...task.annotations, labels } });
}

function pathsOf(row: TaskRow): readonly string[] {
  const paths: unknown = JSON.parse(row.toTask().annotations.labels[KEPT_FILES_LABEL] ?? '[]');
  return Array.isArray(paths) ? paths.filter((path) => typeof path === 'string') : [];
}

const mayHaveKeptFiles = (row: TaskRow): boolean =>
  row.state <= TaskState.COMPLETE || row.state === TaskState.FAILED || pathsOf(row).length > 0;

/** What the newest started task on each node has found. Each reports the files until a user deletes them. */
export function keptFilesOf(view: View, { id, spec }: Service): string[] {
  const { runtime } = spec.task;
  if (runtime?.case !== 'container' || archivesOf(runtime.value).size === 0) return [];
  const started = view.tasks
    .byService(id)
    .filter((row) => row.state >= TaskState.RUNNING && mayHaveKeptFiles(row))
    .toSorted((a, b) => a.createdAtMs - b.createdAtMs);
  const newest = new Map(started.map((row) => [row.nodeId, row]));
  return [...new Set(newest.values().flatMap(pathsOf))];
}
