/** `skein registry ls`. */
import { Flags } from '@oclif/core';
import { listRegistryLogins } from '../../../shared/client/registries.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { timeText } from '../../../shared/spec/message-json.ts';
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { ageText } from '../../cli/present/age.ts';
import { realEnv } from '../../env.ts';

export class RegistryLsCommand extends ClientCommand {
  static override summary = 'List the registries for which the cluster has credentials';
  static override flags = {
    format: listFlags.format,
    quiet: Flags.boolean({ char: 'q', description: 'Print only the hosts' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(RegistryLsCommand);
    const rows = await withCluster(flags.socket, listRegistryLogins);
    const nowMs = realEnv.nowMs();
    this.list(
      { ...flags, 'no-trunc': true },
      {
        rows,
        id: ({ host }) => host,
        columns: () => [
          { title: 'HOST', cell: ({ host }) => host },
          { title: 'USER', cell: ({ username }) => username },
          { title: 'HELPER', cell: ({ helper }) => helper },
          {
            title: 'UPDATED',
            cell: ({ updatedAt }) => `${ageText(nowMs - millisOf(updatedAt))} ago`,
          },
          { title: 'ERROR', cell: ({ error }) => error },
        ],
        json: ({ host, username, helper, updatedAt, error }) => ({
          host,
          username,
          helper: helper === '' ? null : helper,
          updatedAt: updatedAt === undefined ? null : timeText(updatedAt),
          error: error === '' ? null : error,
        }),
      },
    );
  }
}
