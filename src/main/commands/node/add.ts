/** `skein node add`. */
import { Flags } from '@oclif/core';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { argument } from '../../cli/arguments.ts';
import { ClientCommand } from '../../cli/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster, withRemote } from '../../cli/connection.ts';
import { newManagerWarnings, recordAddress } from '../../cli/hosts/key-access.ts';
import { recordHosts } from '../../cli/remote/context-hosts.ts';
import { readContexts } from '../../cli/remote/contexts.ts';
import { contextOfSocket, isRemoteSocket, remoteOf } from '../../cli/remote/selection.ts';
import { type Added, addNode } from '../../cli/setup/add-node.ts';
import { HostSetup, setupFlags } from '../../cli/setup/host-setup.ts';
import { twoManagersWarning } from '../../cli/present/cluster-status.ts';
import type { SshAddress } from '../../ssh/address.ts';

export class NodeAddCommand extends ClientCommand {
  static override summary = 'Install Skein on a host over SSH and join it to the cluster';
  static override description =
    'Checks the host, installs Skein, starts its systemd unit, waits until the node is ready, ' +
    'and tests the TCP and UDP ports between it and the other nodes. Log in as root, or as a user who ' +
    'may run sudo without a password. You can run the command again: it does not upgrade a ' +
    'node of this cluster, and restarts it only for another --advertise-addr, or if its manager has moved.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> ssh://root@203.0.113.2',
    '<%= config.bin %> <%= command.id %> ssh://admin@203.0.113.3 --manager --label zone=north --package skein_0.3.0_amd64.deb',
  ];

  static override args = {
    address: argument('Address of the new host, as ssh://[USER@]HOST[:PORT]'),
  };
  static override flags = {
    ...setupFlags,
    manager: Flags.boolean({
      description: "Join as a manager, and add the host to the context's addresses",
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(NodeAddCommand);
    const { socket } = flags;
    const setup = new HostSetup(args.address, flags, this.terminal.err);
    const name = contextOfSocket(socket);
    const hosts =
      (name === undefined ? undefined : (await readContexts()).all.get(name)?.hosts) ?? {};
    const wanted = { setup, hosts, role: flags.manager ? 'manager' : 'worker' } as const;
    const add = async (cluster: Cluster, manager?: SshAddress): Promise<Added> => {
      const { control, operations } = cluster;
      const added = await addNode({ ...wanted, control, operations, manager });
      this.terminal.err(await recordAddress(setup.address, 'replace'));
      if (added.node.role !== NodeRole.MANAGER) return added;
      // A manager that an older version has set up holds the only copy of that version's keys.
      if (manager !== undefined) this.terminal.err(await recordAddress(manager, 'keep'));
      this.terminal.err(await newManagerWarnings(cluster, [added.node.id]));
      return added;
    };
    const { node, clusterId, isNew, managers, closedPorts, addresses } = isRemoteSocket(socket)
      ? await withRemote(await remoteOf(socket), (cluster, reached) =>
          add(cluster, reached().address),
        )
      : await withCluster(socket, (cluster) => add(cluster));

    const role = node.role === NodeRole.MANAGER ? 'manager' : 'worker';
    await recordHosts(socket, [{ node, role, address: args.address }]);
    const hostname = node.description?.hostname ?? '';
    this.print(
      flags.format === 'json'
        ? JSON.stringify({
            nodeId: node.id,
            hostname,
            role,
            clusterId,
            isNew,
            closedPorts,
            addresses,
          })
        : `${hostname} (${node.id}) is a ${role} and is ready.`,
    );
    if (flags.manager) this.terminal.err(twoManagersWarning(managers));
    if (closedPorts.length === 0) return;
    throw new CommandError([
      'the node has joined, but traffic between the nodes will fail:',
      ...closedPorts.map((line) => `  ${line}`),
      'Correct the cause, and run this command again to repeat the test',
    ]);
  }
}
