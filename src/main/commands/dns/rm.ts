/** `skein dns rm`. */
import { Flags } from '@oclif/core';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withDns } from '../../cli/dns/connection.ts';
import { eachReference } from '../../cli/base-commands/each-reference.ts';

export class DnsRmCommand extends ClientCommand {
  static override summary = "Delete the cluster's address records of hosts that no route manages";
  static override usage = 'dns rm [FLAGS] HOST...';
  static override strict = false;
  static override flags = {
    'keep-records': Flags.boolean({
      description: 'Only remove the host from the list, and leave its records in the zone',
      default: false,
    }),
  };

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(DnsRmCommand);
    await withDns(flags.socket, ({ dns }) =>
      eachReference('host', argv, async (host) => {
        await dns.RemoveHost({ host, keepRecords: flags['keep-records'] });
        this.print(host);
      }),
    );
  }
}
