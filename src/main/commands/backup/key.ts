/** `skein backup key`. */
import { Flags } from '@oclif/core';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { selectBackups, targetFlag, volumeArgument } from '../../cli/backup/lookup.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';

export class BackupKeyCommand extends ClientCommand {
  static override summary = "Print the address and password of a volume's restic repository";
  static override description =
    'With them, restic reads the backups without Skein. An S3 target also needs its credentials, which are not printed. ' +
    'If the volume has several repositories, the current one is printed last.';
  static override names = { volume: 'backup' } as const;
  static override args = volumeArgument;
  static override flags = {
    ...targetFlag,
    format: Flags.string({
      description: 'Output format: commands for a shell, or JSON',
      options: ['shell', 'json'],
      default: 'shell',
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(BackupKeyCommand);
    const { keys } = await withCluster(flags.socket, async (cluster) => {
      const { selector } = await selectBackups(cluster, args.volume, flags.target);
      return cluster.backups.GetKeys(selector);
    });
    for (const { repository, password } of keys) {
      this.print(
        flags.format === 'json'
          ? JSON.stringify({ repository, password })
          : `export RESTIC_REPOSITORY=${shellQuote(repository)} RESTIC_PASSWORD=${password}`,
      );
    }
  }
}
