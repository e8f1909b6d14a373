/** The nodes of a running cluster, as the plan and the export read them. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { clusterStatus, type MemberRow } from '../../../shared/client/nodes/cluster-status.ts';
import { nodesInOrder } from '../../../shared/client/text/node-text.ts';
import { nodeVersion } from '../../../shared/model/nodes/node-version.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole, NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { VolumePool } from '../../../shared/wire/gen/volume_jobs.ts';
import { publicJoinObstacle } from '../setup/peers.ts';
import type { Role } from '../setup/units.ts';
import { OWN_PREFIX } from '../../../shared/model/labels/table.ts';

const SETTLE_MS = 60_000;
const POLL_MS = 500;

export type ClusterState = {
  readonly nodes: readonly Node[];
  /** The raft members that do not answer. */
  readonly silent: readonly MemberRow[];
  /** By node ID; only of connected nodes. */
  readonly pools: ReadonlyMap<string, VolumePool | undefined>;
  /** Why no server may join at a public address. */
  readonly whyNoPublicJoin?: string | undefined;
};

export async function silentManagers({ operations }: Cluster): Promise<readonly MemberRow[]> {
  const { members } = clusterStatus(await operations.Status({ withPeers: true }));
  return members.filter(({ answers }) => !answers);
}

const isUndecided = ({ status, description }: Node): boolean =>
  status.state === NodeStatusState.UNKNOWN && description !== undefined;

/** After an election or a restore, it waits until the leader knows which nodes are up. */
export async function readState(
  cluster: Cluster,
  err: (text: string) => void,
): Promise<ClusterState> {
  const { control, volumes, clock } = cluster;
  const endMs = clock.nowMs() + SETTLE_MS;
  let { nodes } = await control.ListNodes({});
  if (nodes.some(isUndecided)) err('Waiting until the leader knows which nodes are up\n');
  while (nodes.some(isUndecided) && clock.nowMs() < endMs) {
    await clock.sleep(POLL_MS);
    ({ nodes } = await control.ListNodes({}));
  }
  const silent = await silentManagers(cluster);
  const listed = await unless(Code.UNIMPLEMENTED, volumes.ListPools({}));
  const pools = new Map(listed?.pools.map(({ nodeId, pool }) => [nodeId, pool]));
  const whyNoPublicJoin = await publicJoinObstacle(control);
  return { nodes: nodesInOrder(nodes), silent, pools, whyNoPublicJoin };
}

export const roleOf = ({ spec }: Node): Role =>
  spec.desiredRole === NodeRole.MANAGER ? 'manager' : 'worker';

/** Without the commit. Undefined for a Docker Engine. */
export const versionOf = (node: Node): string | undefined => nodeVersion(node)?.split('+')[0];

/** Without those that Skein sets. */
export const userLabels = ({ spec }: Node): readonly (readonly [string, string])[] =>
  Object.entries(spec.annotations.labels).filter(([key]) => !key.startsWith(OWN_PREFIX));
