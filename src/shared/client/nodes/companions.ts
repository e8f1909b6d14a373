/** The companions of Docker Engine nodes. */
import { isEngineNode } from '../../model/nodes/engines.ts';
import { Code, unless } from '../../rpc/errors.ts';
import type { CallOptions } from '../../rpc/service.ts';
import type { Companion } from '../../wire/gen/companions.ts';
import type { Node } from '../../wire/gen/objects.ts';
import type { Cluster } from '../cluster.ts';

/** The connected companions of these nodes, by node ID. There are none while a Docker Engine leads. */
export async function listCompanions(
  cluster: Pick<Cluster, 'companions'>,
  nodes: readonly Node[],
  options?: CallOptions,
): Promise<ReadonlyMap<string, Companion>> {
  const ids = new Set(nodes.filter(isEngineNode).map(({ id }) => id));
  if (ids.size === 0) return new Map();
  const answer = await unless(Code.UNIMPLEMENTED, cluster.companions.ListCompanions({}, options));
  const found = answer?.companions.filter(({ nodeId }) => ids.has(nodeId));
  return new Map(found?.map((companion) => [companion.nodeId, companion]));
}
