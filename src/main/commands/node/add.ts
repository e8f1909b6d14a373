/** `skein node add`. */
import { Flags } from '@oclif/core';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { HostSetup, setupFlags } from '../../cli/setup/host-setup.ts';
import { twoManagersWarning } from '../../cli/present/cluster-status.ts';
import { addHost, readyText } from '../../cli/hosts/add-host.ts';

export class NodeAddCommand extends ClientCommand {
  static override summary = 'Install Skein on a host over SSH and join it to the cluster';
  static override description =
    'Checks the host, installs Skein, starts its systemd unit, waits until the node is ready, ' +
    'and tests the TCP and UDP ports between it and the other nodes. Log in as root, or as a user who ' +
    'may run sudo without a password. You can run the command again: it does not upgrade a ' +
    'node of this cluster, and restarts it only for another --advertise-addr, or if its manager has moved.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> ssh://root@203.0.113.2',
    '<%= config.bin %> <%= command.id %> ssh://admin@203.0.113.3 --manager --label zone=north --package skein_0.8.0_amd64.deb',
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
    const role = flags.manager ? 'manager' : 'worker';
    const { report, managers } = await addHost(socket, setup, role, this.terminal.err);
    const { closedPorts } = report;
    this.print(flags.format === 'json' ? JSON.stringify(report) : readyText(report));
    if (flags.manager) this.terminal.err(twoManagersWarning(managers));
    if (closedPorts.length === 0) return;
    throw new CommandError([
      'the node has joined, but traffic between the nodes will fail:',
      ...closedPorts.map((line) => `  ${line}`),
      'Correct the cause, and run this command again to repeat the test',
    ]);
  }
}
