/** `skein backup target create`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../../shared/client/features.ts';
import { argument } from '../../../cli/flags/arguments.ts';
import { credentialsFlag, credentialsOf, targetPassphraseOf } from '../../../cli/backup/secrets.ts';
import { ClientCommand } from '../../../cli/base-commands/client-command.ts';
import { withCluster } from '../../../cli/connection.ts';
import { targetWarnings } from '../../../cli/present/object-warnings.ts';

export class BackupTargetCreateCommand extends ClientCommand {
  static override summary = 'Add a directory or an S3 bucket as a target for backups';
  static override description =
    'A directory must be mounted at the same path on the managers and on the nodes of the volumes. ' +
    'Keep a copy of the passphrase outside the cluster: without it the backups cannot be read. ' +
    'Repeat the command to change the credentials of a target, or its location after you have moved it.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> vault /mnt/backups --passphrase-file ~/shop-keys/passphrase.txt',
    '<%= config.bin %> <%= command.id %> vault s3:https://s3.example.com/backups --passphrase-file ~/shop-keys/passphrase.txt --credentials-file ~/shop-keys/s3.env',
  ];

  static override args = {
    name: argument("Name of the target, for a volume's backup settings"),
    location: argument('Absolute path of a directory, or s3:https://SERVER/BUCKET[/PREFIX]'),
  };

  static override flags = {
    'passphrase-file': Flags.string({
      description: 'File with the passphrase that encrypts the backups, as one line of text',
      required: true,
    }),
    ...credentialsFlag,
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(BackupTargetCreateCommand);
    const passphrase = await targetPassphraseOf(flags['passphrase-file']);
    const credentials = await credentialsOf(flags['credentials-file']);
    const created = await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'backups', 'managers');
      return cluster.backups.CreateTarget({ ...args, passphrase, credentials });
    });
    this.print(`${created.updated ? 'Updated' : 'Created'} backup target ${created.target.name}.`);
    this.terminal.err(targetWarnings(created));
  }
}
