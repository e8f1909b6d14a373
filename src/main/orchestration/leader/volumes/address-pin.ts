/** Returns a task to the node at whose address it was reached before a patch (PAT20). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import type { Claimant } from '../../../../shared/model/data/data.ts';
import { isGivenUp } from '../../../../shared/model/nodes/node-status.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { isDrained } from '../../../../shared/model/states.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import type { View } from '../../../cluster/store/view.ts';
import { keptAddressesOf } from '../../../workloads/volumes/node-data/kept-addresses.ts';
import { placeOf } from '../../../workloads/volumes/stored.ts';
import { narrow, nowhere, type Pin } from './pin.ts';

/** Unlike data, an address is given up if its node cannot take the task after the drain. */
export function withKeptAddress(view: View, task: Claimant, ofData: Pin): Pin {
  const kept = keptAddressesOf(view, task.serviceId).find(({ slot }) => slot === task.slot);
  const node = kept && view.nodes.get(kept.nodeId);
  if (node === undefined || ofData.problem !== '' || ofData.homes?.includes(node.id) === false)
    return ofData;
  if (!constraintTest(task.spec.placement?.constraints ?? [])(node)) return ofData;
  const { hostname } = placeOf(node);
  const lead = `it is reached at the address of node ${hostname}`;
  if (isDrained(node))
    return nowhere(`${lead} (drained). To move it: ${skeinCommand('node', 'drain', hostname)}`);
  const takesTasks = node.spec.availability === NodeSpecAvailability.ACTIVE && !isGivenUp(node);
  return takesTasks ? narrow(ofData, [node.id], lead) : ofData;
}
