/** `skein backup create`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { partialBackupWarnings } from '../../cli/backup/plan-volumes.ts';
import { backupJson } from '../../cli/backup/present.ts';
import { ClientCommand } from '../../cli/client-command.ts';
import { combined, CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import { findTrackedVolume, listVolumes } from '../../cli/volume/lookup.ts';
import { backupNotes } from '../../../shared/client/data-notes.ts';
import { warningsOf } from '../../cli/present/plan.ts';

export class BackupCreateCommand extends ClientCommand {
  static override summary = "Back up volumes and the cluster's state now";
  static override description =
    'The containers that write to a volume are paused for a moment, unless its settings say otherwise. ' +
    'Volumes of one service are captured in the same pause. Interrupting the command cancels the backup.';

  static override examples = ['<%= config.bin %> <%= command.id %> shop_data'];
  static override usage = 'backup create [FLAGS] VOLUME...';
  static override names = { '...': 'volume' } as const;
  static override strict = false;
  static override flags = {
    target: Flags.string({
      description: "Backup target (default: the one in the volume's settings, or the only one)",
    }),
    quiet: Flags.boolean({ char: 'q', description: 'Print only the IDs of the backups' }),
    format: Flags.string({
      description: 'Output format',
      options: ['text', 'json'],
      default: 'text',
    }),
  };

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(BackupCreateCommand);
    if (argv.length === 0) {
      const text = 'specify at least one volume, e.g. skein backup create shop_data';
      throw new CommandError(text, ExitCode.USAGE);
    }
    const { backups, errors, warnings } = await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'backups');
      const volumes = [];
      for (const word of argv)
        volumes.push(await findTrackedVolume(cluster, String(word), 'back up'));
      const users = volumes.flatMap(({ usedBy }) => usedBy);
      this.terminal.err(warningsOf(await backupNotes(cluster, users)));
      for (const warning of partialBackupWarnings(volumes, await listVolumes(cluster)))
        this.terminal.err(`Warning: ${warning}\n`);
      const recordIds = volumes.map(({ id }) => id);
      return cluster.backups.CreateBackup({ recordIds, target: flags.target ?? '' });
    });
    for (const { backup, bytes, addedBytes } of backups) {
      const { id, name, target } = backup;
      const sizes = `${sizeText(bytes)}, of which ${sizeText(addedBytes)} new`;
      const text = `Backed up volume ${name} to ${target} as ${id} (${sizes}).`;
      const json = JSON.stringify({ ...backupJson(backup), bytes, addedBytes });
      this.print(flags.quiet ? id : flags.format === 'json' ? json : text);
    }
    for (const warning of warnings) this.terminal.err(`Warning: ${warning}\n`);
    if (errors.length > 0) throw combined(errors.map((error) => new CommandError(error)));
  }
}
