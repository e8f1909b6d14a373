/** `skein alert ls`. */
import { Flags } from '@oclif/core';
import { listAlerts } from '../../../shared/client/monitoring/alerts.ts';
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { alertColumns, alertStatusJson } from '../../cli/present/alerts.ts';
import { realEnv } from '../../env.ts';

export class AlertLsCommand extends ClientCommand {
  static override summary = 'List alerts and the status of their deliveries';
  static override flags = {
    format: listFlags.format,
    quiet: Flags.boolean({ char: 'q', description: 'Print only alert names' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(AlertLsCommand);
    const rows = await withCluster(flags.socket, listAlerts);
    const nowMs = realEnv.nowMs();
    this.list(
      { ...flags, 'no-trunc': true },
      {
        rows,
        id: ({ alert }) => alert.name,
        columns: () => alertColumns(nowMs),
        json: (row) => alertStatusJson(row, nowMs),
      },
    );
  }
}
