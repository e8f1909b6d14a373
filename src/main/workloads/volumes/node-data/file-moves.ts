/** Which changed files follow their task to another node (BIND34). */
import type { Env } from '../../../../shared/kit/env.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { concurrencyOf } from '../../../../shared/model/data/data-sharing.ts';
import {
  hasMountAbility,
  type KeptVersion,
  keptVersionsOf,
} from '../../../../shared/model/data/mount-labels.ts';
import { bindModeOf } from '../../../../shared/model/data/node-data.ts';
import { isNodeOrEngineDown } from '../../../../shared/model/tasks/task-condition.ts';
import { isWanted } from '../../../../shared/model/states.ts';
import { millisOf, timestampOf } from '../../../../shared/model/time.ts';
import type { FileCopy } from '../../../../shared/wire/gen/mounts.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { newestFirst } from '../../../orchestration/leader/services/core/tasks.ts';
import { hasStarted } from '../../../orchestration/leader/volumes/evidence.ts';
import { changedCopiesOf, type FileTie, staysWith } from './file-copies.ts';
import { mountsRecordOf, serviceMountsRecords, updateMountsRecord } from './stored.ts';

/** No task waits for the file of a node that has failed, so that a failover goes ahead. */
const copiesFiles = (node: Node | undefined): boolean =>
  node !== undefined && hasMountAbility(node, 'file-copies') && !isNodeOrEngineDown(node);

const followsTask = (view: View, spec: ServiceSpec, file: KeptVersion): boolean =>
  file.writes &&
  spec.mode?.case === 'replicated' &&
  bindModeOf(spec) !== 'unpinned' &&
  !staysWith(view, spec, file);

/** Whether the copy would follow a task to whichever node it gets. */
export const wouldFollow = (view: View, spec: ServiceSpec, { file, copy }: FileTie): boolean =>
  followsTask(view, spec, file) &&
  copiesFiles(view.nodes.get(copy.nodeId)) &&
  [...view.nodes.all()].filter(isAvailable).every(copiesFiles);

/** The tasks of all services that mount this version of a file. */
export const tasksWithFile = (view: View, secretId: string): readonly TaskRow[] => {
  const hasFile = (task: ServiceSpec['task']): boolean =>
    keptVersionsOf(task).some((file) => file.secretId === secretId);
  return [...view.services.all()]
    .filter(({ spec }) => hasFile(spec.task))
    .flatMap(({ id }) => view.tasks.byService(id));
};

/** The copy on another node that a task must get before it starts. */
export function awaitedCopyOf(view: View, row: TaskRow, file: KeptVersion): FileTie | undefined {
  const spec = view.services.get(row.serviceId)?.spec;
  const copies = changedCopiesOf(view, file);
  if (spec === undefined || copies.length === 0 || !followsTask(view, spec, file)) return undefined;
  const isAlone = concurrencyOf(spec) <= 1;
  const last = newestFirst(view.tasks.bySlot(row.serviceId, row.slot)).find(hasStarted);
  const copy =
    copies.find(({ nodeId }) => nodeId === last?.nodeId) ?? (isAlone ? copies.at(-1) : undefined);
  if (copy === undefined || copy.nodeId === row.nodeId) return undefined;
  if (![copy, row].every(({ nodeId }) => copiesFiles(view.nodes.get(nodeId)))) return undefined;
  const present = copies.filter(({ nodeId }) => nodeId === row.nodeId);
  const hasArrived = present.some(({ since }) => millisOf(since) >= row.createdAtMs);
  const isInUse = (other: TaskRow): boolean =>
    other.nodeId === row.nodeId && isWanted(other) && other.desiredState > TaskState.READY;
  const isShared = present.length > 0 && tasksWithFile(view, file.secretId).some(isInUse);
  return hasArrived || isShared ? undefined : { file, copy };
}

export const awaitedFileOf = (view: View, row: TaskRow): FileTie | undefined =>
  keptVersionsOf(row.shared().spec)
    .map((file) => awaitedCopyOf(view, row, file))
    .find((tie) => tie !== undefined);

/**
 * Records that a copy has come to the task's node. The source stays on record for the services that may still need it.
 * @param path undefined if the source node no longer has the file
 */
export function noteCopied(
  tx: Transaction,
  row: Pick<TaskRow, 'nodeId' | 'serviceId' | 'createdAtMs'>,
  { source, path }: { readonly source: FileCopy; readonly path: string | undefined },
  { nowMs, newId }: Pick<Env, 'nowMs' | 'newId'>,
): void {
  const isOn = (copy: FileCopy, nodeId: string): boolean =>
    copy.secretId === source.secretId && copy.nodeId === nodeId;
  const stays = (other: TaskRow): boolean => other.nodeId === source.nodeId && isWanted(other);
  const needsSource = (serviceId: string): boolean => {
    const spec = tx.services.get(serviceId)?.spec;
    if (spec === undefined || path === undefined) return false;
    return (
      concurrencyOf(spec) > 1 ||
      (serviceId !== row.serviceId && tx.tasks.byService(serviceId).some(stays))
    );
  };
  for (const { value } of serviceMountsRecords.all(tx)) {
    if (needsSource(value.serviceId)) continue;
    const changedFiles = value.changedFiles.filter((copy) => !isOn(copy, source.nodeId));
    updateMountsRecord(tx, value.serviceId, { changedFiles }, newId);
  }
  if (path === undefined) return;
  const { nodeId, serviceId, createdAtMs } = row;
  // An earlier leader with another clock may have created the task.
  const since = timestampOf(Math.max(nowMs(), createdAtMs));
  const known = mountsRecordOf(tx, serviceId)?.changedFiles ?? [];
  const others = known.filter((copy) => !isOn(copy, nodeId));
  const changedFiles = [...others, { ...source, nodeId, path, since }];
  updateMountsRecord(tx, serviceId, { changedFiles }, newId);
}
