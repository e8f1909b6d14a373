/** What nodes report about the SQLite databases among single files (BIND18). */
import { keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { hasPrivateLog } from '../../../../shared/model/data/sqlite.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { TaskMounts } from '../../../../shared/wire/gen/mounts.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';

/** On a stored task: a list of `FileState`. */
const LABEL = 'com.skein.state-files';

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

/** Whether the task's newest rows may be in a write-ahead log that no other container can see. */
export function holdsPrivateLog(task: Task): boolean {
  const states: readonly FileState[] = JSON.parse(task.annotations.labels[LABEL] ?? '[]');
  return keptVersionsOf(task.spec).some(
    ({ secretId, target, writes }) =>
      writes &&
      states.some((state) => state.secretId === secretId && state.usesWal) &&
      hasPrivateLog(task, target),
  );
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
