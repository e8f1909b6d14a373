/** `skein backup ls`. */
import { Args } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { selectBackups, targetFlag } from '../../cli/backup/lookup.ts';
import { backupColumns, backupJson, VOLUME_COLUMN } from '../../cli/backup/present.ts';
import { ClientCommand, listFlags } from '../../cli/client-command.ts';
import { combined, CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { realEnv } from '../../env.ts';

export class BackupLsCommand extends ClientCommand {
  static override summary = 'List the backups of a volume or of all volumes, the oldest first';
  static override description =
    'The list is read from the targets. It includes the backups of removed volumes, and of volumes of other clusters, that have the same name.';
  static override names = { volume: 'backup' } as const;
  static override args = {
    volume: Args.string({
      description: 'Volume name, or NAME@NODE if several volumes have the name (default: all)',
      ignoreStdin: true,
    }),
  };
  static override flags = { format: listFlags.format, quiet: listFlags.quiet, ...targetFlag };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(BackupLsCommand);
    const { backups, errors, warnings } = await withCluster(flags.socket, async (cluster) => {
      if (args.volume === undefined) {
        await requireFeature(cluster, 'backup-guards');
        return cluster.backups.ListBackups({ target: flags.target ?? '' });
      }
      const { selector } = await selectBackups(cluster, args.volume, flags.target);
      return cluster.backups.ListBackups(selector);
    });
    this.list(
      { ...flags, 'no-trunc': true },
      {
        rows: backups,
        id: ({ id }) => id,
        columns: () => [
          ...backupColumns(realEnv.nowMs()),
          ...(args.volume === undefined ? [VOLUME_COLUMN] : []),
        ],
        json: backupJson,
      },
    );
    const empty = backups.filter(({ isEmpty }) => isEmpty).map(({ id }) => id);
    if (empty.length > 0 && !flags.quiet)
      this.terminal.err(`Note: these backups have no data: ${empty.join(', ')}\n`);
    for (const warning of warnings) this.terminal.err(`Warning: ${warning}\n`);
    if (errors.length > 0) throw combined(errors.map((error) => new CommandError(error)));
  }
}
