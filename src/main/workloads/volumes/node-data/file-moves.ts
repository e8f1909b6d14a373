/** Which changed files follow their task to another node (BIND34, BIND36). */
import type { Env } from '../../../../shared/kit/env.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { asksForOverlap, concurrencyOf } from '../../../../shared/model/data/data-sharing.ts';
import {
  hasMountAbility,
  type KeptVersion,
  keptVersionsOf,
} from '../../../../shared/model/data/mount-labels.ts';
import { bindModeOf } from '../../../../shared/model/data/node-data.ts';
import { isNodeOrEngineDown } from '../../../../shared/model/tasks/task-condition.ts';
import { isWanted } from '../../../../shared/model/states.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import type { FileCopy } from '../../../../shared/wire/gen/mounts.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import {
  changedCopiesOf,
  changedFilesOf,
  type FileTie,
  reachableCopiesOf,
  staysWith,
} from './file-copies.ts';
import { mountsRecordOf, serviceMountsRecords, updateMountsRecord } from './stored.ts';

export const copiesFiles = (node: Node | undefined): boolean =>
  node !== undefined && hasMountAbility(node, 'file-copies') && !isNodeOrEngineDown(node);

export const followsTask = (view: View, spec: ServiceSpec, file: KeptVersion): boolean =>
  file.writes &&
  spec.mode?.case === 'replicated' &&
  bindModeOf(spec) !== 'unpinned' &&
  !staysWith(view, spec, file);

/** The files that would follow the only replica, if their nodes were not down. */
export const lostFilesOf = (view: View, spec: ServiceSpec): readonly FileTie[] =>
  changedFilesOf(view, spec).filter(
    ({ file, copy }) =>
      concurrencyOf(spec) <= 1 &&
      followsTask(view, spec, file) &&
      isNodeOrEngineDown(view.nodes.get(copy.nodeId)),
  );

const reachesAnyNode = (view: View, { nodeId }: FileCopy): boolean =>
  copiesFiles(view.nodes.get(nodeId)) &&
  [...view.nodes.all()].filter(isAvailable).every(copiesFiles);

/** Whether the copy would follow a task to whichever node it gets. */
export const wouldFollow = (view: View, spec: ServiceSpec, { file, copy }: FileTie): boolean =>
  followsTask(view, spec, file) && reachesAnyNode(view, copy);

/** Whether only one task at a time uses the file, so that a copy after its end is complete, and splits no data. */
export const isSoleUser = (view: View, spec: ServiceSpec, file: KeptVersion): boolean =>
  file.writes &&
  spec.mode?.case === 'replicated' &&
  concurrencyOf(spec) <= 1 &&
  ![spec.update, spec.rollback].some(asksForOverlap) &&
  [...view.services.all()].every(
    ({ spec: other }) =>
      other.annotations.name === spec.annotations.name ||
      keptVersionsOf(other.task).every(({ secretId }) => secretId !== file.secretId),
  );

/** Whether a file that ties a service could be copied to another node now (BIND36). */
export const isMovable = (view: View, spec: ServiceSpec, { file, copy }: FileTie): boolean =>
  isSoleUser(view, spec, file) && reachesAnyNode(view, copy);

/** The newest copy that a task of this spec would get, on its own node or from another. */
export const usableCopyOf = (
  view: View,
  spec: ServiceSpec,
  file: KeptVersion,
): FileCopy | undefined =>
  reachableCopiesOf(view, spec, file).at(-1) ??
  changedCopiesOf(view, file).findLast((copy) => wouldFollow(view, spec, { file, copy }));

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
