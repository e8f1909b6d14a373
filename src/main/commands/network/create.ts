/** `skein network create`. */
import { Flags } from '@oclif/core';
import { argument } from '../../cli/flags/arguments.ts';
import { attachableWarnings } from '../../../shared/client/attachable.ts';
import { requireSubnet } from '../../../shared/client/network-subnet.ts';
import { parseSubnet } from '../../../shared/model/addresses.ts';
import { ipv6OnlyProblem } from '../../../shared/model/checks/network-checks.ts';
import { NetworkSpec } from '../../../shared/wire/gen/specs.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { flagMap } from '../../cli/flags/flag-map.ts';

const many = (description: string, char?: 'o' | 'l') =>
  Flags.string({
    description,
    multiple: true,
    multipleNonGreedy: true,
    default: [],
    defaultHelp: async () => undefined,
    ...(char === undefined ? {} : { char }),
  });

export class NetworkCreateCommand extends ClientCommand {
  static override summary = 'Create a network';
  static override examples = ['<%= config.bin %> <%= command.id %> --subnet 10.9.0.0/24 front'];
  static override args = { name: argument('Name of the network') };
  static override flags = {
    driver: Flags.string({ char: 'd', description: 'Network driver', default: 'overlay' }),
    opt: many('Network driver option as KEY=VALUE', 'o'),
    label: many('Network label as KEY=VALUE', 'l'),
    subnet: many(
      "Subnet in CIDR notation, e.g. 10.9.0.0/24 (default: allocated from the cluster's address pool)",
    ),
    gateway: many('Gateway address of a subnet; give these in the same order as --subnet'),
    'ip-range': many(
      'CIDR range within a subnet from which task addresses are allocated; give these in the ' +
        'same order as --subnet',
    ),
    'ipam-driver': Flags.string({
      description: 'IP address management (IPAM) driver; applies only with --subnet',
      default: 'default',
    }),
    internal: Flags.boolean({ description: 'Block traffic from the network to external hosts' }),
    attachable: Flags.boolean({
      description:
        'Allow standalone containers on Docker Engines in swarm mode to attach to the network',
    }),
    ingress: Flags.boolean({
      description: 'Create the ingress network, which the routing mesh uses for published ports',
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(NetworkCreateCommand);
    const { subnet, gateway, 'ip-range': range } = flags;
    if (Math.max(gateway.length, range.length) > subnet.length) {
      throw new CommandError(
        'every --gateway and --ip-range needs a matching --subnet',
        ExitCode.USAGE,
      );
    }
    const configs = subnet.map((each, at) => ({
      subnet: each,
      gateway: gateway[at] ?? '',
      range: range[at] ?? '',
    }));
    const spec = NetworkSpec.create({
      annotations: { name: args.name, labels: flagMap('label', flags.label) },
      driverConfig: { name: flags.driver, options: flagMap('opt', flags.opt) },
      internal: flags.internal,
      attachable: flags.attachable,
      ingress: flags.ingress,
      ipv6Enabled: subnet.some((each) => parseSubnet(each)?.family === 6),
      ipam: configs.length === 0 ? undefined : { driver: { name: flags['ipam-driver'] }, configs },
    });
    const ipv6Only = flags.driver === 'overlay' ? ipv6OnlyProblem(spec.ipam) : '';
    if (ipv6Only !== '') throw new CommandError(ipv6Only, ExitCode.USAGE);
    await withCluster(flags.socket, async (cluster) => {
      const { control } = cluster;
      for (const warning of await attachableWarnings(control, [spec]))
        this.terminal.err(`warning: ${warning}\n`);
      const { network } = await control.CreateNetwork({ spec });
      if (network !== undefined && flags.driver === 'overlay' && subnet.length === 0)
        await requireSubnet(cluster, network);
      this.print(network?.id ?? '');
    });
  }
}
