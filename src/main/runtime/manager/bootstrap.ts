/**
 * The first objects of a new cluster (NODE1, NODE2). They stand in the log from its first
 * write on, together with the founder's membership: there is no moment at which a crash could leave
 * half a cluster.
 */
import { initialNetworkSpecs } from '../../../shared/model/networks/networks.ts';
import type { Env } from '../../../shared/kit/env.ts';
import { Cluster, Network, Node } from '../../../shared/wire/gen/objects.ts';
import { type NodeSpecAvailability, NodeSpecMembership } from '../../../shared/wire/gen/specs.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { BLOCK_PREFIX, NEW_CLUSTER_POOL } from '../../../shared/model/networks/address-pools.ts';
import { clusterRootCa, ownCertificate } from '../../cluster/ca/bootstrap.ts';
import type { RootCa } from '../../cluster/ca/root.ts';
import type { NodeIdentity } from '../../cluster/ca/security-context.ts';
import { loneEntry } from '../../cluster/store/lone-entry.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import { newNetworkKeys } from '../../orchestration/leader/keys/keys.ts';
import { newClusterSpec } from '../../../shared/model/cluster-defaults.ts';

export type FirstManager = {
  readonly identity: NodeIdentity;
  readonly root: RootCa;
  readonly availability: NodeSpecAvailability;
  /** Where networks get their subnets from; empty for the default. */
  readonly addressPools: readonly string[];
};

function newCluster({ identity, root, addressPools }: FirstManager, env: Env): Cluster {
  return Cluster.create({
    id: identity.organization,
    spec: newClusterSpec(),
    defaultAddressPool: addressPools.length > 0 ? addressPools : [NEW_CLUSTER_POOL],
    // A Docker manager reads the size together with the pools.
    subnetSize: BLOCK_PREFIX,
    rootCa: clusterRootCa(root),
    ...newNetworkKeys(env.randBelow),
  });
}

/** The node object of a manager that nobody let in: it founds a cluster, or restores one. */
export function newNode({
  identity,
  availability,
}: Pick<FirstManager, 'identity' | 'availability'>): Node {
  return Node.create({
    id: identity.nodeId,
    role: NodeRole.MANAGER,
    spec: {
      desiredRole: NodeRole.MANAGER,
      membership: NodeSpecMembership.ACCEPTED,
      availability,
    },
    certificate: ownCertificate(identity),
  });
}

/** Writes the first objects. */
function createFirstObjects(tx: Transaction, firstManager: FirstManager, env: Env): void {
  tx.clusters.create(newCluster(firstManager, env));
  tx.nodes.create(newNode(firstManager));
  for (const spec of initialNetworkSpecs()) {
    tx.networks.create(Network.create({ id: env.newId(), spec }));
  }
}

/** The log entry that creates the first objects, ready to stand behind the founder's own. */
export const bootstrapEntry = (firstManager: FirstManager, env: Env): Promise<Uint8Array> =>
  loneEntry(2, env, (tx) => createFirstObjects(tx, firstManager, env));
