/** `skein dns provider ls`. */
import { Flags } from '@oclif/core';
import type { DnsProvider } from '../../../../shared/wire/gen/dns.ts';
import { ClientCommand, listFlags } from '../../../cli/base-commands/client-command.ts';
import { withDns } from '../../../cli/dns/connection.ts';
import type { Column } from '../../../cli/present/table.ts';

const COLUMNS: readonly Column<DnsProvider>[] = [
  { title: 'ZONE', cell: ({ zone }) => zone },
  { title: 'TYPE', cell: ({ type }) => type },
  { title: 'TARGET', cell: ({ server, program }) => server || program },
  { title: 'TTL', cell: ({ ttlSeconds }) => `${ttlSeconds}s` },
  {
    title: 'MODE',
    cell: ({ held }) => (held ? 'read-only until "skein dns resume"' : 'read-write'),
  },
];

export class DnsProviderLsCommand extends ClientCommand {
  static override summary = 'List DNS providers';
  static override flags = {
    format: listFlags.format,
    quiet: Flags.boolean({ char: 'q', description: 'Print only zones' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(DnsProviderLsCommand);
    const { providers: rows } = await withDns(flags.socket, ({ dns }) => dns.ListProviders({}));
    this.list(
      { ...flags, 'no-trunc': true },
      { rows, id: ({ zone }) => zone, columns: () => COLUMNS, json: (row) => ({ ...row }) },
    );
  }
}
