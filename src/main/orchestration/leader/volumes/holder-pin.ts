/** Keeps a task on the nodes that have its volume while no record names one (VOL13 to VOL16). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import type { Claimant } from '../../../../shared/model/data/data.ts';
import { hasMountAbility } from '../../../../shared/model/data/mount-labels.ts';
import { isAvailable, isReconnecting } from '../../../../shared/model/nodes/node-status.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import { type Unrecorded, unrecordedOf } from '../../../workloads/volumes/holders.ts';
import type { VolumeInventory } from '../../../workloads/volumes/inventory.ts';
import { nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import { placeOf } from '../../../workloads/volumes/stored.ts';
import { narrow, nowhere, type Pin, whyNotOn } from './pin.ts';

const anywhereAdvice = (name: string): string =>
  `If each node should have its own: ${skeinCommand('volume', 'update', '--mode', 'per-node', name)}`;

function withHoldersOf(view: View, task: Claimant, volume: Unrecorded, pin: Pin): Pin {
  const { name, holders, isDeleted } = volume;
  const [first] = holders;
  if (first === undefined || pin.problem !== '') return pin;
  const matches = constraintTest(task.spec.placement?.constraints ?? []);
  const nodes = holders.flatMap(({ nodeId }) => nodesOfMachine(view, nodeId));
  const allowed = nodes.filter(matches);
  const hasUsedIt = (): boolean =>
    view.tasks.byService(task.serviceId).some((row) => nodes.some(({ id }) => id === row.nodeId));
  // A service that was created with such constraints has other data under the same name (VOL7).
  if (nodes.length > 0 && allowed.length === 0 && !hasUsedIt()) return pin;
  if (isDeleted) {
    return nowhere(
      `${CAUSE_WORDS.volume}${name}, which had driver options and was deleted from node ${first.hostname}. ` +
        `Create it again with "docker volume create" and the same options. ` +
        `To start with an empty plain volume instead: ${skeinCommand('volume', 'update', '--mode', 'follow', name)}`,
    );
  }
  const node = allowed[0] ?? nodes[0];
  const lead = `${CAUSE_WORDS.volume}${name}, which is on node`;
  if (!allowed.some(isAvailable)) {
    const { hostname } = node ? placeOf(node) : first;
    return nowhere(`${lead} ${hostname} ${whyNotOn(node, matches)}. ${anywhereAdvice(name)}`);
  }
  const all = `${lead} ${holders.map(({ hostname }) => hostname).join(' or ')}`;
  const apart = `${all}, while the task's other data is on another node. Move that data, or create ${name} there`;
  const ids = [...new Set(allowed.map(({ id }) => id))].toSorted();
  return narrow(pin, ids, all, apart);
}

export const withHolders = (view: View, task: Claimant, ofData: Pin): Pin =>
  unrecordedOf(view, task).reduce((pin, each) => withHoldersOf(view, task, each, pin), ofData);

/** A node reports its volumes a moment after it has connected to a new leader, and may turn out to have the task's. */
export function waitForReports(
  view: View,
  inventory: VolumeInventory,
  task: Claimant,
): Pin | undefined {
  const volume = unrecordedOf(view, task).find(({ holders }) => holders.length === 0);
  if (volume === undefined) return undefined;
  const matches = constraintTest(task.spec.placement?.constraints ?? []);
  const silent = [...view.nodes.all()].find(
    (node) =>
      inventory.hasReported?.(node.id) === false &&
      (node.status.state === NodeStatusState.READY || isReconnecting(node)) &&
      // Nodes without this ability may never report.
      hasMountAbility(node, 'paths') &&
      matches(node),
  );
  if (silent === undefined) return undefined;
  return nowhere(
    `${CAUSE_WORDS.volume}${volume.name}: node ${placeOf(silent).hostname} may have it, and has yet to list its volumes`,
  );
}
