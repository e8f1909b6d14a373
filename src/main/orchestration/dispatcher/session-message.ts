/** Builds the session message: the node, the managers, the network keys and the root CA (DSP13). */
import type { SessionMessage } from '../../../shared/wire/gen/dispatcher.ts';
import type { WeightedPeer } from '../../../shared/wire/gen/types.ts';
import type { View } from '../../cluster/store/view.ts';

/** A manager's weight in a node's choice of manager. */
export const MANAGER_WEIGHT = 10;

/** The full message. `managers` must always be complete, because a node forgets unlisted ones. */
export function sessionMessage(
  view: View,
  nodeId: string,
  sessionId: string,
  managers: readonly WeightedPeer[],
): SessionMessage {
  const [cluster] = view.clusters.all();
  // `create` would copy the node, with every network that it is attached to.
  return {
    sessionId,
    node: view.nodes.get(nodeId),
    managers,
    networkBootstrapKeys: cluster?.networkBootstrapKeys ?? [],
    rootCa: cluster?.rootCa.caCert ?? new Uint8Array(),
  };
}
