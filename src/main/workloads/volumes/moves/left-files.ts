/** What a drain, a volume's move or a deploy does to the sent files that tasks have changed (BIND15). */
import {
  type Facts,
  type Finding,
  taskCount,
  warning,
} from '../../../../shared/client/consequences/facts.ts';
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { sharesFile } from '../../../../shared/model/data/data-sharing.ts';
import { keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { printable } from '../../../../shared/restic/output.ts';
import type { PlannedChange } from '../../../../shared/wire/gen/consequences.ts';
import type { View } from '../../../cluster/store/view.ts';
import { groupOf, slotsMovingWith } from './groups.ts';
import { volumeRecords } from '../stored.ts';
import {
  changedFilesOf,
  copyText,
  type FileTie,
  reachableCopiesOf,
  staysWith,
  waysToUntie,
} from '../node-data/file-copies.ts';
import { isMovable, wouldFollow } from '../node-data/file-moves.ts';

const left = (name: string, { file }: FileTie, text: string): Finding =>
  warning('left-behind', name, file.target, text);

function* stranded(
  view: View,
  name: string,
  tie: FileTie,
  { leaveVolumes, isUsed }: { readonly leaveVolumes: boolean; readonly isUsed: boolean },
): Iterable<Finding> {
  const { nodeId } = tie.copy;
  const node = view.nodes.get(nodeId);
  const hostname = node?.description?.hostname ?? nodeId;
  const what = `the changed file ${printable(tie.file.name)}`;
  const ways = `${waysToUntie(view, tie)}. For a reboot, drain with --leave-volumes`;
  if (!leaveVolumes && isUsed && node !== undefined && isAvailable(node)) {
    const text = `service ${name} would stop, because ${what} cannot be copied to another node. ${ways}`;
    yield { ...left(name, tie, text), severity: 'refusal' };
  }
  const text =
    `cannot move service ${name}: ${what} is on node ${hostname}, so its task waits for ` +
    `"${skeinCommand('node', 'update', '--availability', 'active', hostname)}". ${ways}`;
  if (!leaveVolumes) yield { ...left(name, tie, text), severity: 'failure' };
}

export function* leftFiles(
  view: View,
  facts: Pick<Facts, 'services' | 'nodeIdsOf'>,
  { drain, movedVolumeId }: PlannedChange,
): Iterable<Finding> {
  const volume = volumeRecords.get(view, movedVolumeId);
  if (volume === undefined && drain === undefined) return;
  const slots = volume === undefined ? [] : slotsMovingWith(view, groupOf(view, volume));
  const moving = new Set(slots.map(({ service }) => service.id));
  for (const service of facts.services) {
    const { id, spec } = service;
    const { name } = spec.annotations;
    if (spec.mode?.case !== 'replicated' || taskCount(spec) === 0) continue;
    for (const tie of changedFilesOf(view, spec)) {
      const { file, copy } = tie;
      const nodeIds = facts.nodeIdsOf(service);
      const isUsed = nodeIds.includes(copy.nodeId);
      const isDrained = drain?.nodeId === copy.nodeId;
      const stays = staysWith(view, spec, file);
      if (stays && isDrained && (isUsed || nodeIds.length === 0) && !isMovable(view, spec, tie))
        yield* stranded(view, name, tie, { leaveVolumes: drain.leaveVolumes, isUsed });
      // A replica that joins another on its node uses the copy that is there.
      const isCopied =
        wouldFollow(view, spec, tie) && nodeIds.every((nodeId) => nodeId === copy.nodeId);
      if (!stays && !isCopied && isUsed && (isDrained || moving.has(id)))
        yield left(
          name,
          tie,
          `service ${name} starts on another node without its changes to ${printable(file.name)}, which stay at ${copyText(view, copy)}`,
        );
    }
  }
}

/** Files that a service begins to share, although tasks have written different copies on several nodes (BIND48). */
export function* joinedFiles(
  view: View,
  facts: Pick<Facts, 'services' | 'nodeIdsOf'>,
  { specs }: PlannedChange,
): Iterable<Finding> {
  for (const spec of specs) {
    const { name } = spec.annotations;
    const before = facts.services.find((each) => each.spec.annotations.name === name)?.spec;
    if (before === undefined) continue;
    for (const file of keptVersionsOf(spec.task)) {
      if (!sharesFile(spec, file) || sharesFile(before, file)) continue;
      const nodeIds = facts.services
        .filter((each) => keptVersionsOf(each.spec.task).some((f) => f.secretId === file.secretId))
        .flatMap((each) => facts.nodeIdsOf(each));
      const copies = reachableCopiesOf(view, spec, file).filter(({ nodeId }) =>
        nodeIds.includes(nodeId),
      );
      if (new Set(copies.map(({ nodeId }) => nodeId)).size < 2) continue;
      const places = new Set(copies.map((copy) => copyText(view, copy)));
      const text =
        `service ${name} will keep using only one of the written copies of ${printable(file.name)}: ${[...places].join(' and ')}. ` +
        'Choose it with the placement constraint node.hostname == NODE, or keep them apart with "x-skein: { bind_mounts: unpinned }"';
      yield { ...warning('left-behind', name, file.target, text), dangerous: true };
    }
  }
}
