/** The changed files that a task must get from another node before it starts (BIND34 to BIND36, BIND39, BIND40). */
import { concurrencyOf, sharesFile } from '../../../../shared/model/data/data-sharing.ts';
import {
  hasMountAbility,
  type KeptVersion,
  keptVersionsOf,
} from '../../../../shared/model/data/mount-labels.ts';
import { hasEnded, isDrained, isWanted } from '../../../../shared/model/states.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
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
  lostFilesOf,
} from '../../../workloads/volumes/node-data/file-moves.ts';
import { lastReportMs, newestFirst } from '../services/core/tasks.ts';
import { REPORT_MS } from './anonymous.ts';
import { hasStarted } from './evidence.ts';
import { hasOtherDataLeft } from './left-anonymous.ts';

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

/** The files on failed nodes that the slot waits for. A failover leaves them behind, and so has a task that started elsewhere. */
export function awaitedLostFilesOf(view: View, service: Service, slot: number): readonly FileTie[] {
  return lostFilesOf(view, service.spec).filter(({ copy: { nodeId } }) => {
    const rows = newestFirst(view.tasks.bySlot(service.id, slot));
    const last = rows.findIndex(hasStarted);
    const isCurrent = last < 0 || rows.slice(0, last + 1).some((row) => row.nodeId === nodeId);
    return isCurrent && !hasOtherDataLeft(view, service, slot, nodeId);
  });
}

/** Whether all tasks that share a file have been sent away from the copy's node, as by a drain that came before its first write. */
const isDeserted = (view: View, spec: ServiceSpec, { file, copy }: FileTie): boolean =>
  sharesFile(spec, file) &&
  !tasksWithFile(view, file.secretId).some(
    (row) => row.nodeId === copy.nodeId && isWanted(row) && !hasEnded(row),
  );

/** The copy on another node that a task must get before it starts. */
export function awaitedCopyOf(view: View, row: TaskRow, file: KeptVersion): FileTie | undefined {
  const service = view.services.get(row.serviceId);
  if (service === undefined) return undefined;
  const { spec } = service;
  const isTied = staysWith(view, spec, file);
  const copies = isTied ? reachableCopiesOf(view, spec, file) : changedCopiesOf(view, file);
  if (copies.length === 0) return undefined;
  const isAlone = concurrencyOf(spec) <= 1;
  const last = newestFirst(view.tasks.bySlot(row.serviceId, row.slot)).find(hasStarted);
  const copy =
    copies.find(({ nodeId }) => nodeId === last?.nodeId) ?? (isAlone ? copies.at(-1) : undefined);
  if (copy === undefined || copy.nodeId === row.nodeId) return undefined;
  const follows = isTied
    ? isSoleUser(view, spec, file) || isDeserted(view, spec, { file, copy })
    : followsTask(view, spec, file);
  if (!follows) return undefined;
  const isAwaitedWhileDown =
    isTied ||
    awaitedLostFilesOf(view, service, row.slot).some(
      (lost) => lost.file.secretId === file.secretId && lost.copy.nodeId === copy.nodeId,
    );
  const takesPart = isAwaitedWhileDown ? knowsCopies : copiesFiles;
  if (![copy, row].every(({ nodeId }) => takesPart(view.nodes.get(nodeId)))) return undefined;
  const present = copies.filter(({ nodeId }) => nodeId === row.nodeId);
  const hasArrived = present.some(({ since }) => millisOf(since) >= row.createdAtMs);
  const isInUse = (other: TaskRow): boolean =>
    other.nodeId === row.nodeId && isWanted(other) && other.desiredState > TaskState.READY;
  const isShared = present.length > 0 && tasksWithFile(view, file.secretId).some(isInUse);
  return hasArrived || isShared ? undefined : { file, copy };
}

/** The last task of each slot that can write to the task's files: its own, and those that share one with it. */
function lastWritersOf(view: View, row: TaskRow): readonly TaskRow[] {
  const spec = view.services.get(row.serviceId)?.spec;
  return keptVersionsOf(row.shared().spec).flatMap((file) => {
    const writes = (other: TaskRow): boolean =>
      keptVersionsOf(other.shared().spec).some((each) => each.name === file.name && each.writes);
    const own = file.writes ? view.tasks.bySlot(row.serviceId, row.slot) : [];
    const isShared = spec !== undefined && sharesFile(spec, file);
    const rows = isShared ? [...own, ...tasksWithFile(view, file.secretId).filter(writes)] : own;
    return [...Map.groupBy(rows, ({ serviceId, slot }) => `${serviceId}.${slot}`).values()].flatMap(
      (ofSlot) => newestFirst(ofSlot).find(hasStarted) ?? [],
    );
  });
}

/** Whether a drain still keeps this task, as its service's last replica, on the node with a written file that it shares. */
function isLeavingWithWrites(view: View, row: TaskRow): boolean {
  const spec = view.services.get(row.serviceId)?.spec;
  if (spec === undefined || !isDrained(view.nodes.get(row.nodeId))) return false;
  return keptVersionsOf(row.shared().spec).some(
    (file) =>
      sharesFile(spec, file) &&
      changedCopiesOf(view, file).some(({ nodeId }) => nodeId === row.nodeId),
  );
}

/** Of those that stop on another node, the last to be reported, and when; Infinity while it is stopping. */
export function lastFileWritesOf(
  view: View,
  row: TaskRow,
): { readonly taskId: string; readonly knownAtMs: number } | undefined {
  if (row.slot === 0) return undefined;
  return lastWritersOf(view, row)
    .filter(({ nodeId }) => nodeId !== row.nodeId && copiesFiles(view.nodes.get(nodeId)))
    .filter((last) => hasEnded(last) || !isWanted(last) || isLeavingWithWrites(view, last))
    .map((last) => ({
      taskId: last.id,
      knownAtMs: hasEnded(last) ? lastReportMs(last) + REPORT_MS : Infinity,
    }))
    .toSorted((a, b) => a.knownAtMs - b.knownAtMs)
    .at(-1);
}

export const awaitedFileOf = (view: View, row: TaskRow): FileTie | undefined =>
  keptVersionsOf(row.shared().spec)
    .map((file) => awaitedCopyOf(view, row, file))
    .find((tie) => tie !== undefined);
