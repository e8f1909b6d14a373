/** Keeps a task on the node that has what was written to its sent files (BIND12, BIND30, BIND39). */
import { canStayWithFiles, sharesFile } from '../../../../shared/model/data/data-sharing.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { type KeptVersion, keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import {
  isAvailable,
  isOnlyDrained,
  mayStillRunTasks,
} from '../../../../shared/model/nodes/node-status.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import {
  changedCopiesOf,
  type FileTie,
  fileTiesOf,
  waysToUntie,
} from '../../../workloads/volumes/node-data/file-copies.ts';
import { isMovable } from '../../../workloads/volumes/node-data/file-moves.ts';
import { nodesText } from '../../../workloads/volumes/node-data/find-sources.ts';
import { couldNotPrepare, newestFirst } from '../services/core/tasks.ts';
import { awaitedLostFilesOf } from './awaited-files.ts';
import { hasStarted } from './evidence.ts';
import { narrow, nowhere, type Pin } from './pin.ts';
import type { Claimant } from '../../../../shared/model/data/data.ts';
import { hasEnded, isWanted } from '../../../../shared/model/states.ts';

function tasksMounting(
  view: View,
  service: Service,
  files: readonly KeptVersion[],
): readonly TaskRow[] {
  if (files.length === 0) return [];
  const ids = new Set(files.map(({ secretId }) => secretId));
  return [...view.services.all()]
    .filter((other) => stackOf(other) === stackOf(service) && canStayWithFiles(other.spec))
    .filter(({ spec }) => keptVersionsOf(spec.task).some(({ secretId }) => ids.has(secretId)))
    .flatMap(({ id }) => view.tasks.byService(id));
}

/** Of the tasks that mount one of the files, and so may be about to write to it. */
export const nodesUsing = (
  view: View,
  service: Service,
  files: readonly KeptVersion[],
): readonly Node[] =>
  tasksMounting(view, service, files)
    .filter((row) => isWanted(row) && !hasEnded(row))
    .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? []);

/** A change may not have been reported yet when its task has ended. */
function lastNodeOf(rows: readonly TaskRow[]): string | undefined {
  const last = newestFirst(rows).find(({ nodeId }) => nodeId !== '');
  return last === undefined || couldNotPrepare(last) ? undefined : last.nodeId;
}

const leadOf = ({ name }: KeptVersion, home: Node): string =>
  `${CAUSE_WORDS.file}${name}, which is on ${nodesText([home])}`;

const STILL_SERVING =
  'The old task may still be serving and writing to the file, so repair or restart that node. A copy is complete only after that task has stopped. ';

const waysOut = (view: View, tie: FileTie, home: Node): string =>
  (mayStillRunTasks(home) ? STILL_SERVING : '') + waysToUntie(view, tie);

/** Lets the only replica run nowhere while the node with its changed file is down. */
export function withLostFiles(view: View, task: Claimant, pin: Pin): Pin {
  const hasFiles = pin.problem === '' && keptVersionsOf(task.spec).length > 0;
  const service = hasFiles ? view.services.get(task.serviceId) : undefined;
  const tie = service && awaitedLostFilesOf(view, service, task.slot).at(-1);
  const home = view.nodes.get(tie?.copy.nodeId ?? '');
  if (tie === undefined || home === undefined) return pin;
  return nowhere(`${leadOf(tie.file, home)}. ${waysOut(view, tie, home)}`);
}

const hasRunOn = (view: View, { serviceId }: Claimant, nodeIds: readonly string[]): boolean => {
  const last = newestFirst(view.tasks.byService(serviceId)).find(hasStarted);
  return last !== undefined && nodeIds.includes(last.nodeId);
};

/** Narrows a pin to the node on which the service's files have been changed, unless they can follow a task that has to leave (BIND36). */
export function withFileTies(view: View, task: Claimant, pin: Pin): Pin {
  const hasFiles = keptVersionsOf(task.spec).length > 0;
  const spec = hasFiles ? view.services.get(task.serviceId)?.spec : undefined;
  if (spec === undefined) return pin;
  let result = pin;
  for (const ties of Map.groupBy(fileTiesOf(view, spec), ({ file }) => file.secretId).values()) {
    const { homes, problem, outlastsDrain } = result;
    // The newest copy is from after a move that the user has allowed.
    const near = ties.findLast(({ copy }) => homes?.includes(copy.nodeId) !== false);
    const tie = near ?? ties.at(-1);
    const home = view.nodes.get(tie?.copy.nodeId ?? '');
    if (problem !== '' || tie === undefined || home === undefined) break;
    // Services whose volumes were on different nodes before they shared the file must keep running.
    if (near === undefined && !tie.file.isState && hasRunOn(view, task, homes ?? [])) continue;
    const mustLeave = isOnlyDrained(home) || near === undefined;
    if (mustLeave && isMovable(view, spec, tie)) continue;
    const lead = leadOf(tie.file, home);
    const ways = waysOut(view, tie, home);
    if (!isAvailable(home) && !outlastsDrain) return nowhere(`${lead}. ${ways}`);
    const apart = `${lead}, while its other data or its group is elsewhere. ${ways}`;
    result = narrow(result, [home.id], lead, apart);
  }
  return result;
}

/** For files that tie the task to no node yet: it joins the other tasks that mount them, or returns to its last node. */
export function withKeptFiles(view: View, row: TaskRow, pin: Pin): Pin {
  const files = row.nodeId === '' ? keptVersionsOf(row.shared().spec) : [];
  const service = files.length === 0 ? undefined : view.services.get(row.serviceId);
  if (service === undefined || fileTiesOf(view, service.spec).length > 0) return pin;
  const { spec } = service;
  const matches = constraintTest(spec.task.placement?.constraints ?? []);
  const fits = (node: Node): boolean =>
    pin.homes?.includes(node.id) !== false && matches(node) && isAvailable(node);
  const shared = files.filter((each) => sharesFile(spec, each));
  for (const file of shared) {
    const home = nodesUsing(view, service, [file]).find(fits);
    if (home !== undefined) return narrow(pin, [home.id], leadOf(file, home));
  }
  const changed = files.flatMap((file) => changedCopiesOf(view, file)).map(({ nodeId }) => nodeId);
  const last =
    lastNodeOf(view.tasks.bySlot(row.serviceId, row.slot)) ??
    lastNodeOf(tasksMounting(view, service, shared));
  const isAlone = spec.mode?.case === 'replicated' && spec.mode.value.replicas === 1n;
  const returns = isAlone && changed.length > 0 && !changed.includes(last ?? '');
  const preferred = pin.preferred ?? (returns ? changed.at(-1) : last);
  return preferred === undefined ? pin : { ...pin, preferred };
}
