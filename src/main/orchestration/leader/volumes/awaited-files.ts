/** The changed files that a task must get from another node before it starts (BIND34 to BIND36). */
import { concurrencyOf } from '../../../../shared/model/data/data-sharing.ts';
import {
  hasMountAbility,
  type KeptVersion,
  keptVersionsOf,
} from '../../../../shared/model/data/mount-labels.ts';
import { isWanted } from '../../../../shared/model/states.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import {
  changedCopiesOf,
  type FileTie,
  reachableCopiesOf,
  staysWith,
} from '../../../workloads/volumes/node-data/file-copies.ts';
import {
  copiesFiles,
  followsTask,
  isSoleUser,
} from '../../../workloads/volumes/node-data/file-moves.ts';
import { newestFirst } from '../services/core/tasks.ts';
import { hasStarted } from './evidence.ts';

/** The tasks of all services that mount this version of a file. */
export const tasksWithFile = (view: View, secretId: string): readonly TaskRow[] => {
  const hasFile = (task: ServiceSpec['task']): boolean =>
    keptVersionsOf(task).some((file) => file.secretId === secretId);
  return [...view.services.all()]
    .filter(({ spec }) => hasFile(spec.task))
    .flatMap(({ id }) => view.tasks.byService(id));
};

const knowsCopies = (node: Node | undefined): boolean =>
  node !== undefined && hasMountAbility(node, 'file-copies');

/** The copy on another node that a task must get before it starts. */
export function awaitedCopyOf(view: View, row: TaskRow, file: KeptVersion): FileTie | undefined {
  const spec = view.services.get(row.serviceId)?.spec;
  if (spec === undefined) return undefined;
  const isTied = staysWith(view, spec, file);
  const copies = isTied ? reachableCopiesOf(view, spec, file) : changedCopiesOf(view, file);
  if (copies.length === 0 || !(isTied ? isSoleUser : followsTask)(view, spec, file))
    return undefined;
  const isAlone = concurrencyOf(spec) <= 1;
  const last = newestFirst(view.tasks.bySlot(row.serviceId, row.slot)).find(hasStarted);
  const copy =
    copies.find(({ nodeId }) => nodeId === last?.nodeId) ?? (isAlone ? copies.at(-1) : undefined);
  if (copy === undefined || copy.nodeId === row.nodeId) return undefined;
  // A file that ties its service is awaited even while its node is down.
  const takesPart = isTied ? knowsCopies : copiesFiles;
  if (![copy, row].every(({ nodeId }) => takesPart(view.nodes.get(nodeId)))) return undefined;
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
