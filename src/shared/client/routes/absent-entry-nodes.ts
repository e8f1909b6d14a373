/** Entry nodes that the managers cannot update. If they still run, they serve the routes that they last received. */
import { isEngineNode } from '../../model/nodes/engines.ts';
import { entryNodeTest } from '../../model/routes/https-settings.ts';
import { Code, unless } from '../../rpc/errors.ts';
import type { Node } from '../../wire/gen/objects.ts';
import { NodeStatusState } from '../../wire/gen/types.ts';
import type { Cluster } from '../cluster.ts';
import { nodeName } from '../diagnosis/diagnosis.ts';

/** For a token that cannot read the cluster's settings, any node may be an entry node. */
export async function absentEntryNodes({
  control,
  edge,
}: Pick<Cluster, 'control' | 'edge'>): Promise<Node[]> {
  const probed = await unless(
    Code.PERMISSION_DENIED,
    unless(Code.UNIMPLEMENTED, edge.ListEntryNodes({ probe: true })),
  );
  const silent = new Set(probed?.silentNodeIds);
  const confirmed = new Set(probed?.confirmedNodeIds);
  const listed = await unless(Code.PERMISSION_DENIED, control.ListNodes({}));
  const absent = (listed?.nodes ?? []).filter(
    (node) =>
      (node.status.state !== NodeStatusState.READY || silent.has(node.id)) &&
      !confirmed.has(node.id) &&
      !isEngineNode(node),
  );
  if (absent.length === 0) return [];
  const spec = (await unless(Code.PERMISSION_DENIED, control.ListClusters({})))?.clusters[0]?.spec;
  return spec === undefined ? absent : absent.filter(entryNodeTest(spec));
}

export async function absentEntryWarnings(
  cluster: Pick<Cluster, 'control' | 'edge'>,
  change: string,
): Promise<string[]> {
  return (await absentEntryNodes(cluster)).map(
    (node) =>
      `node ${nodeName(node)} is not connected; if it still runs, it serves its old routes without ${change} until it reconnects`,
  );
}
