/** The leader's calls about the nodes' volume pools. */
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { failedPrecondition, required } from '../../../shared/rpc/refusals.ts';
import type { ServiceClient } from '../../../shared/rpc/service.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import type { VolumePool } from '../../../shared/wire/gen/volume_jobs.ts';
import type {
  ChangePoolRequest,
  ChangePoolResponse,
  PoolOfNode,
} from '../../../shared/wire/gen/volumes.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import type { JobReports } from './moves/job-board.ts';
import { placeOf } from './stored.ts';

export type PoolNodes = {
  /** @throws RpcError if the node cannot be called */
  readonly client: (nodeId: string) => ServiceClient<'NodePools'>;
  /** Gets the pool's state after a change, which may arrive before the node's next report. */
  readonly onChange: (nodeId: string, pool: VolumePool | undefined) => void;
};

export const listPools = (view: View, reports: JobReports): PoolOfNode[] =>
  [...view.nodes.all()].flatMap((node) => {
    const pool = reports.abilitiesOf(node.id)?.pool;
    return pool === undefined ? [] : { ...placeOf(node), pool };
  });

export async function changePool(
  { store, pools }: { readonly store: Store; readonly pools: PoolNodes },
  request: ChangePoolRequest,
  signal: AbortSignal,
): Promise<ChangePoolResponse> {
  const nodeId = required(request.nodeId, 'the node ID');
  const node = store.view((view) => view.nodes.get(nodeId));
  if (node === undefined) throw new RpcError(Code.NOT_FOUND, `node ${nodeId} not found`);
  const action = `${request.change?.case ?? 'change'} the pool of node ${placeOf(node).hostname}`;
  try {
    if (isEngineNode(node))
      throw failedPrecondition("it is a Docker Engine, and only Skein's own nodes have pools");
    const response = await pools.client(nodeId).ChangePool(request, { signal });
    pools.onChange(nodeId, response.pool);
    return response;
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    throw failedPrecondition(`cannot ${action}: ${error.message}`);
  }
}
