/** `skein cert ls`. */
import { Flags } from '@oclif/core';
import { listCertificates } from '../../../shared/client/routes/certificates.ts';
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { certificateColumns, certificateJson } from '../../cli/https/present.ts';
import { realEnv } from '../../env.ts';

export class CertLsCommand extends ClientCommand {
  static override summary = 'List the certificates of routes, with their expiry and any error';
  static override flags = {
    format: listFlags.format,
    quiet: Flags.boolean({ char: 'q', description: 'Print only certificate names' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(CertLsCommand);
    const rows = await withCluster(flags.socket, listCertificates);
    const nowMs = realEnv.nowMs();
    this.list(
      { ...flags, 'no-trunc': true },
      {
        rows,
        id: ({ name }) => name,
        columns: () => certificateColumns(nowMs),
        json: (row) => certificateJson(row, nowMs),
      },
    );
  }
}
