/** `skein dns adopt`. */
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withDns } from '../../cli/dns/connection.ts';
import { recordFailures } from '../../cli/dns/wait.ts';

export class DnsAdoptCommand extends ClientCommand {
  static override summary = "Let the cluster replace a host's existing address records";
  static override description =
    'It applies to the A and AAAA records that the host has now. They are replaced with the addresses of the ' +
    'entry nodes as soon as a route of the host has dns=managed.';

  static override examples = ['<%= config.bin %> <%= command.id %> shop.example.com'];
  static override args = { host: argument('Host name of a route') };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(DnsAdoptCommand);
    await withDns(flags.socket, async (cluster) => {
      const { host, adopted } = await cluster.dns.AdoptHost({ host: args.host });
      this.print(`Adopted ${host.host}, which had ${adopted.join(', ') || 'no address'}.`);
      if (host.status === 'unused')
        this.print('Nothing changes until one of its routes has dns=managed.');
      const [failure] = await recordFailures(cluster, [host.host]);
      if (failure !== undefined) throw new CommandError(failure);
    });
  }
}
