/** What nodes report about the SQLite databases among single files (BIND18). */
import { canStayWithFiles } from '../../../../shared/model/data/data-sharing.ts';
import { type KeptVersion, keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { hasPrivateLog } from '../../../../shared/model/data/sqlite.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { TaskMounts } from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';

/** On a stored task: a list of `FileState`. */
const LABEL = LABELS.stateFiles.key;

type FileState = {
  readonly secretId: string;
  readonly usesWal: boolean;
  /** Zero if no log was lost. */
  readonly lostMs: number;
};

export function noteDatabases(tx: Transaction, { taskId, changedFiles }: TaskMounts): void {
  const task = changedFiles.length === 0 ? undefined : tx.tasks.get(taskId)?.toTask();
  if (task === undefined) return;
  const states = keptVersionsOf(task.spec).flatMap(({ secretId, target, isState }): FileState[] => {
    const found = changedFiles.find((each) => each.target === target);
    if (!isState || found === undefined) return [];
    return [
      { secretId, usesWal: found.usesWal, lostMs: found.logLostAt ? millisOf(found.logLostAt) : 0 },
    ];
  });
  const text = JSON.stringify(states);
  if ((task.annotations.labels[LABEL] ?? '[]') === text) return;
  const labels = { ...task.annotations.labels, [LABEL]: text };
  tx.tasks.update({ ...task, annotations: { ...task.annotations, labels } });
}

/** The databases whose newest rows may be in a write-ahead log that only this task can see. */
export function privateLogsOf(row: TaskRow): readonly KeptVersion[] {
  const text = row.state > TaskState.RUNNING ? undefined : row.label(LABEL);
  if (text === undefined) return [];
  const states: readonly FileState[] = JSON.parse(text);
  const task = row.toTask();
  return keptVersionsOf(task.spec).filter(
    ({ secretId, target, writes }) =>
      writes &&
      states.some((state) => state.secretId === secretId && state.usesWal) &&
      hasPrivateLog(task, target),
  );
}

/** By a database's secret ID: the service's name for each task with such a log, unless it has a copy for each node. */
export function logHoldersAmong(
  view: View,
  services: readonly Service[],
): ReadonlyMap<string, readonly string[]> {
  const holders = new Map<string, string[]>();
  for (const { id, spec } of services) {
    if (keptVersionsOf(spec.task).length === 0 || !canStayWithFiles(spec)) continue;
    for (const { secretId } of view.tasks.byService(id).flatMap(privateLogsOf))
      holders.getOrInsert(secretId, []).push(spec.annotations.name);
  }
  return holders;
}

/** From the newest task on each node that has reported. */
export function fileStatesOf(view: View, serviceId: string): readonly FileState[] {
  const newest = new Map<string, string>();
  for (const row of view.tasks
    .byService(serviceId)
    .toSorted((a, b) => a.createdAtMs - b.createdAtMs)) {
    const text = row.toTask().annotations.labels[LABEL];
    if (text !== undefined) newest.set(row.nodeId, text);
  }
  return [...newest.values()].flatMap((text): FileState[] => JSON.parse(text));
}
