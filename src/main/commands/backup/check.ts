/** `skein backup check`. */
import { Flags } from '@oclif/core';
import { selectBackups, targetFlag, volumeArgument } from '../../cli/backup/lookup.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { combined, CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';

export class BackupCheckCommand extends ClientCommand {
  static override summary = 'Check that the backups of a volume are intact';
  static override description =
    "The leader downloads and verifies all of their data. The volume's next backup waits for it.";
  static override names = { volume: 'backup' } as const;
  static override args = volumeArgument;
  static override flags = {
    ...targetFlag,
    quick: Flags.boolean({ description: 'Verify the structure, but only a tenth of the data' }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(BackupCheckCommand);
    const { results } = await withCluster(flags.socket, async (cluster) => {
      const { selector } = await selectBackups(cluster, args.volume, flags.target);
      return cluster.backups.Check({ of: selector, readAll: !flags.quick });
    });
    const failures = [];
    for (const { repository, error } of results) {
      if (error === '') this.print(`No errors were found in ${repository}.`);
      else failures.push(new CommandError(`cannot verify ${repository}: ${error}`));
    }
    if (failures.length > 0) throw combined(failures);
  }
}
