/** `skein dns ls`. */
import { Flags } from '@oclif/core';
import type { DnsHost } from '../../../shared/wire/gen/dns.ts';
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withDns } from '../../cli/dns/connection.ts';
import type { Column } from '../../cli/present/table.ts';

const COLUMNS: readonly Column<DnsHost>[] = [
  { title: 'HOST', cell: ({ host }) => host },
  { title: 'ADDRESSES', cell: ({ addresses }) => addresses.join(',') },
  { title: 'STATUS', cell: ({ status, error }) => (error === '' ? status : `${status}: ${error}`) },
];

export class DnsLsCommand extends ClientCommand {
  static override summary = 'List the hosts whose address records the cluster manages';
  static override flags = {
    format: listFlags.format,
    quiet: Flags.boolean({ char: 'q', description: 'Print only host names' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(DnsLsCommand);
    const { hosts: rows } = await withDns(flags.socket, ({ dns }) => dns.ListHosts({}));
    this.list(
      { ...flags, 'no-trunc': true },
      {
        rows,
        id: ({ host }) => host,
        columns: () => COLUMNS,
        json: ({ host, zone, addresses, status, error }) => ({
          host,
          zone,
          addresses,
          status,
          error,
        }),
      },
    );
  }
}
