/** Finds out before a drain whether the other nodes have room for the volumes that it would move (VMOV69, VMOV70). */
import { type Finding, warning } from '../../../../shared/client/consequences/facts.ts';
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { sizeText } from '../../../../shared/kit/size-text.ts';
import { constraintsOfAll } from '../../../../shared/model/data/stack-copies.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { isAlive, isDrained } from '../../../../shared/model/states.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { VolumeOperationKind } from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import { whyImmovable } from '../../../workloads/volumes/moves/begin.ts';
import { groupOf, slotsMovingWith, type Volume } from '../../../workloads/volumes/moves/groups.ts';
import { isVolumeOfPreview, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { bytesToSend, routeOf, volumesOn } from './choose.ts';
import type { Context } from './context.ts';
import { canPack, type Option } from './core/packing.ts';
import { storageOn } from './storage.ts';
import { bytesOf, otherNodes, roomFor, roomOn } from './targets.ts';

const { MOVE } = VolumeOperationKind;

type Group = readonly Volume[];

/** The groups for which the drain would look for a target. A preview that finds no room may stay behind. */
function leavingGroups(view: View, nodeId: string): readonly Group[] {
  const groups: Group[] = [];
  const seen = new Set<string>();
  for (const volume of volumesOn(view, volumeRecords.all(view), nodeId)) {
    if (seen.has(volume.id) || isVolumeOfPreview(view, volume.value)) continue;
    const group = volumesOn(view, groupOf(view, volume), nodeId);
    for (const { id } of group) seen.add(id);
    const isIdle = group.every(({ value }) => value.operation === undefined);
    if (isIdle && whyImmovable(view, group) === undefined) groups.push(group);
  }
  return groups;
}

/** More room on a node that the constraints exclude would not help. */
function candidatesFor(view: View, group: Group): readonly Node[] {
  const specs = slotsMovingWith(view, group).map(({ service }) => service.spec);
  const nodes = group[0] === undefined ? [] : otherNodes(view, group[0]);
  return nodes.filter(constraintTest(constraintsOfAll(specs)));
}

const routeTo = (context: Context, group: Group, candidates: readonly Node[]) =>
  routeOf(context, group, { kind: MOVE, source: undefined, target: undefined, candidates });

function optionsOf(context: Context, group: Group): readonly Option[] {
  return candidatesFor(context.view, group).map((node) => {
    const storage = storageOn(context, group, node.id);
    const bytes = bytesToSend(context, group, MOVE, node.id);
    // A standby's copy is deleted once the volume itself is there.
    const copyBytes = group
      .flatMap(({ value }) => value.standbys)
      .filter(({ place, directory }) => place?.nodeId === node.id && directory !== '')
      .reduce((sum, copy) => sum + copy.bytes, 0);
    let isAllowed: boolean | undefined;
    const accepts = (): boolean => {
      const route = routeTo(context, group, [node]);
      return !('problem' in route) || route.isBrief;
    };
    return {
      disk: `${node.id} ${storage}`,
      room: roomOn(context, node.id, storage),
      needs: roomFor(bytes),
      keeps: bytes - copyBytes,
      isAllowed: () => (isAllowed ??= accepts()),
    };
  });
}

function refusalOf(context: Context, node: Node, volumes: Group, cause: string): Finding {
  const [largest] = volumes.toSorted((a, b) => bytesOf(context, b) - bytesOf(context, a));
  const { name = '', users = [] } = largest?.value ?? {};
  const names = volumes.map(({ value }) => value.name).toSorted();
  const bytes = largest === undefined ? 0 : bytesOf(context, largest);
  const size = bytes === 0 ? '' : ` (${sizeText(bytes)})`;
  const subject =
    names.length === 1
      ? `volume ${name}${size}`
      : `volumes ${names.join(', ')} together${size && `, of which ${name}${size} is the largest`}`;
  const text =
    `there is no room for ${subject}: ${cause}. Make room on another node, or add one. To stop the services ` +
    `until this node is active again, run "${skeinCommand('node', 'drain', '--leave-volumes', nodeName(node))}"`;
  return { ...warning('no-room', users[0]?.service ?? '', name, text), severity: 'refusal' };
}

/** A volume of unknown size counts as empty, as it does when the leader chooses a target. */
export function drainRefusals(context: Context, nodeId: string): readonly Finding[] {
  const { view } = context;
  const node = view.nodes.get(nodeId);
  const staysInUse = nodesOfMachine(view, nodeId).some(
    (other) => other.id !== nodeId && isAlive(other) && !isDrained(other),
  );
  if (!isAlive(node) || staysInUse) return [];
  const routed = leavingGroups(view, nodeId).map((group) => ({
    group,
    route: routeTo(context, group, candidatesFor(view, group)),
  }));
  const refusals = routed.flatMap(({ group, route }) =>
    'problem' in route && !route.isBrief && (route.lacksSpace || route.lacksResources)
      ? refusalOf(context, node, group, route.problem)
      : [],
  );
  const movable = routed.flatMap(({ group, route }) => ('problem' in route ? [] : [group]));
  if (refusals.length > 0 || canPack(movable.map((group) => optionsOf(context, group))))
    return refusals;
  const cause = 'the other nodes have the disk space for some of them, but not for all';
  return [refusalOf(context, node, movable.flat(), cause)];
}
