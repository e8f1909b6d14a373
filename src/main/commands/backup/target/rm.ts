/** `skein backup target rm`. */
import { Flags } from '@oclif/core';
import type { Cluster } from '../../../../shared/client/cluster.ts';
import { requireFeature } from '../../../../shared/client/features.ts';
import { RemovalCommand } from '../../../cli/base-commands/removal-command.ts';

export class BackupTargetRmCommand extends RemovalCommand {
  static override summary = 'Remove backup targets from the cluster';
  static override description =
    'The cluster forgets the passphrase and the credentials. No backup is deleted.';
  static override usage = 'backup target rm [FLAGS] TARGET...';
  static override flags = {
    force: Flags.boolean({
      char: 'f',
      description: "Remove a target even if a volume's settings name it",
    }),
  };

  protected override readonly kind = 'target';

  protected override async remove(cluster: Cluster, name: string, force: boolean): Promise<void> {
    await requireFeature(cluster, 'backups');
    await cluster.backups.RemoveTarget({ name, force });
  }
}
