/** The CA sees only the address that a joining node connects from. Its first session shows the one that it advertises (CTL140). */
import {
  hasPublicTunnels,
  whyNoPublicJoin,
} from '../../../shared/model/networks/network-encryption.ts';
import { failedPrecondition } from '../../../shared/rpc/refusals.ts';
import type { NodeDescription } from '../../../shared/wire/gen/types.ts';
import type { View } from '../../cluster/store/view.ts';

/** @throws RpcError. The node keeps trying, and becomes ready when the networks are encrypted. */
export function refusePublicJoin(
  view: View,
  nodeId: string,
  {
    addr,
    description,
  }: { readonly addr: string; readonly description: NodeDescription | undefined },
): void {
  const node = view.nodes.get(nodeId);
  if (node === undefined || node.description !== undefined) return;
  if (!hasPublicTunnels({ ...node, description, status: { ...node.status, addr } })) return;
  const [cluster] = view.clusters.all();
  const why = whyNoPublicJoin(cluster?.spec, view.networks.all());
  if (why !== undefined) throw failedPrecondition(`cannot add node ${nodeId}: ${why}`);
}
