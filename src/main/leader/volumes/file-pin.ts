/** Keeps a task on the node that has what was written to its sent files (BIND12). */
import { keepsReplicasApart } from '../../../shared/model/data-sharing.ts';
import { constraintTest } from '../../../shared/model/constraints.ts';
import { type KeptVersion, keptVersionsOf } from '../../../shared/model/mount-labels.ts';
import { BIND_LABEL, bindModeOf } from '../../../shared/model/node-data.ts';
import { isAvailable } from '../../../shared/model/node-status.ts';
import { CAUSE_WORDS } from '../../../shared/model/task-cause.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Node, Service } from '../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../store/view.ts';
import { changedCopiesOf } from '../../volumes/node-data/file-copies.ts';
import { nodesText } from '../../volumes/node-data/find-sources.ts';
import { couldNotPrepare, hasEnded, isWanted, newestFirst } from '../services/core/tasks.ts';
import { nowhere, type Pin } from './pin.ts';

/** Of the tasks that mount the file, and so may be about to write to it. */
const nodesUsing = (view: View, service: Service, { secretId }: KeptVersion): readonly Node[] =>
  [...view.services.all()]
    .filter((other) => stackOf(other) === stackOf(service))
    .filter(({ spec }) => keptVersionsOf(spec.task).some((file) => file.secretId === secretId))
    .flatMap(({ id }) => view.tasks.byService(id))
    .filter((row) => isWanted(row) && !hasEnded(row))
    .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? []);

/** A change may not have been reported yet when its task has crashed. */
function lastNodeOf(view: View, row: TaskRow): string | undefined {
  const last = newestFirst(view.tasks.bySlot(row.serviceId, row.slot)).find(
    ({ nodeId }) => nodeId !== '',
  );
  return last === undefined || couldNotPrepare(last) ? undefined : last.nodeId;
}

/** @param pin what the task's other data allows, which comes first */
export function withKeptFiles(view: View, row: TaskRow, pin: Pin): Pin {
  const files = row.nodeId === '' ? keptVersionsOf(row.shared().spec) : [];
  const service = files.length === 0 ? undefined : view.services.get(row.serviceId);
  if (service === undefined || pin.problem !== '') return pin;
  const { spec } = service;
  const matches = constraintTest(spec.task.placement?.constraints ?? []);
  const fits = (node: Node): boolean => pin.homes?.includes(node.id) !== false && matches(node);
  const changedOn = (file: KeptVersion): readonly Node[] =>
    changedCopiesOf(view, file).flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? []);
  const stays = bindModeOf(spec) !== 'unpinned' && !keepsReplicasApart(spec);
  for (const file of files.filter(({ isState }) => isState && stays)) {
    // The newest copy is from after a move that the user has allowed.
    const home =
      changedOn(file).findLast(fits) ??
      nodesUsing(view, service, file).find((node) => fits(node) && isAvailable(node));
    if (home === undefined) continue;
    const lead = `${CAUSE_WORDS.directory}of file ${file.name}, which is on ${nodesText([home])}`;
    if (isAvailable(home) || pin.outlastsDrain) return { ...pin, homes: [home.id], lead };
    return nowhere(
      `${lead}. To start elsewhere with the file as it was sent, set the service label ${BIND_LABEL}=unpinned`,
    );
  }
  const changed = files.flatMap(changedOn).map(({ id }) => id);
  const last = lastNodeOf(view, row);
  const isAlone = spec.mode?.case === 'replicated' && spec.mode.value.replicas === 1n;
  const returns = isAlone && changed.length > 0 && !changed.includes(last ?? '');
  const preferred = pin.preferred ?? (returns ? changed.at(-1) : last);
  return preferred === undefined ? pin : { ...pin, preferred };
}
