/** `skein backup target ls`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../../shared/client/features.ts';
import { timeText } from '../../../../shared/spec/message-json.ts';
import { ClientCommand, listFlags } from '../../../cli/base-commands/client-command.ts';
import { withCluster } from '../../../cli/connection.ts';

export class BackupTargetLsCommand extends ClientCommand {
  static override summary = 'List backup targets';
  static override flags = {
    format: listFlags.format,
    quiet: Flags.boolean({ char: 'q', description: 'Print only target names' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(BackupTargetLsCommand);
    const { targets } = await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'backups');
      return cluster.backups.ListTargets({});
    });
    this.list(
      { ...flags, 'no-trunc': true },
      {
        rows: targets.map(({ target, usedBy, isReadOnly }) => ({
          ...target,
          usedBy,
          readOnly: isReadOnly,
        })),
        id: ({ name }) => name,
        columns: () => [
          { title: 'name', cell: ({ name }) => name },
          { title: 'location', cell: ({ location }) => location },
          { title: 'used by', cell: ({ usedBy }) => usedBy.join(', '), wraps: 'in column' },
        ],
        json: ({ createdAt, ...row }) => ({
          ...row,
          createdAt: createdAt ? timeText(createdAt) : null,
        }),
      },
    );
    for (const { target } of targets.filter(({ isReadOnly }) => isReadOnly && !flags.quiet)) {
      this.terminal.err(
        `Note: ${target.name} is read-only since the cluster was restored or replaced; see "skein backup resume --help"\n`,
      );
    }
  }
}
