/** `skein backup after-restore`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { volumeArgument } from '../../cli/backup/lookup.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { findTrackedVolume } from '../../cli/volume/lookup.ts';

export class BackupAfterRestoreCommand extends ClientCommand {
  static override summary = 'Run or skip an after_restore command that has not succeeded';
  static override description =
    "A restored volume gets no backups until its after_restore command has succeeded. This runs the command of the volume's current settings once.";
  static override names = { volume: 'volume' } as const;
  static override args = volumeArgument;
  static override flags = {
    skip: Flags.boolean({
      description: 'Accept the data as it is, and let backups continue without running the command',
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(BackupAfterRestoreCommand);
    await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'backups');
      const { id, name } = await findTrackedVolume(cluster, args.volume, 'finish the restore of');
      await cluster.backups.FinishRestore({ recordId: id, skip: flags.skip });
      this.print(`${flags.skip ? 'Skipped' : 'Ran'} the after_restore command of volume ${name}.`);
    });
  }
}
