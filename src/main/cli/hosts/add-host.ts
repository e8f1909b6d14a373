/** Adds a host to a cluster and to its context, for `node add` and `cluster init`. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { withCluster, withRemote } from '../connection.ts';
import { newManagerWarnings, recordAddress } from './key-access.ts';
import { recordHosts } from '../remote/context-hosts.ts';
import { readContexts } from '../remote/contexts.ts';
import { contextOfSocket, isRemoteSocket, remoteOf } from '../remote/selection.ts';
import { type Added, addNode } from '../setup/add-node.ts';
import type { HostSetup } from '../setup/host-setup.ts';
import type { Tested } from '../setup/node-addresses.ts';
import type { Role } from '../setup/units.ts';

/** What the commands print as JSON. */
export type HostReport = Tested & {
  readonly nodeId: string;
  readonly hostname: string;
  readonly role: Role;
  readonly clusterId: string;
  readonly isNew: boolean;
};

export const readyText = ({ hostname, nodeId, role }: HostReport): string =>
  `${hostname} (${nodeId}) is a ${role} and is ready.`;

export async function addHost(
  socket: string,
  setup: HostSetup,
  wantedRole: Role,
  err: (text: string) => void,
): Promise<{ readonly report: HostReport; readonly managers: number }> {
  const name = contextOfSocket(socket);
  const hosts =
    (name === undefined ? undefined : (await readContexts()).all.get(name)?.hosts) ?? {};
  const wanted = { setup, hosts, role: wantedRole };
  const add = async (cluster: Cluster, manager?: SshAddress): Promise<Added> => {
    const { control, operations } = cluster;
    const added = await addNode({ ...wanted, control, operations, manager });
    err(await recordAddress(setup.address, 'replace'));
    if (added.node.role !== NodeRole.MANAGER) return added;
    // A manager that an older version has set up holds the only copy of that version's keys.
    if (manager !== undefined) err(await recordAddress(manager, 'keep'));
    err(await newManagerWarnings(cluster, [added.node.id]));
    return added;
  };
  const { node, clusterId, isNew, managers, closedPorts, addresses } = isRemoteSocket(socket)
    ? await withRemote(await remoteOf(socket), (cluster, reached) =>
        add(cluster, reached().address),
      )
    : await withCluster(socket, (cluster) => add(cluster));

  const role = node.role === NodeRole.MANAGER ? 'manager' : 'worker';
  await recordHosts(socket, [{ node, role, address: setup.address.text }]);
  const hostname = node.description?.hostname ?? '';
  const report = {
    nodeId: node.id,
    hostname,
    role,
    clusterId,
    isNew,
    closedPorts,
    addresses,
  } as const;
  return { report, managers };
}
