/** `skein backup resume`. */
import { requireFeature } from '../../../shared/client/features.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';

export class BackupResumeCommand extends ClientCommand {
  static override summary =
    'Make this cluster the only writer of its backups, and resume its heartbeats';
  static override description =
    'After "skein cluster restore" the targets are read-only, so that a copy of a cluster cannot add to or ' +
    'delete the backups of the original. This command makes them read-only for the original instead. ' +
    'Missed backups start at once. To give the targets back, run it on the original. ' +
    'A restored cluster also sends no heartbeats until this command has run, even if it has no target. ' +
    'The command also ends the problem unknown-backup: the backups that the cluster has no record of starting stay, and are restored only with --id.';

  async run(): Promise<void> {
    const { flags } = await this.parse(BackupResumeCommand);
    const { targets, resumedHeartbeats, hadUnknownBackups } = await withCluster(
      flags.socket,
      async (cluster) => {
        await requireFeature(cluster, 'backup-guards');
        return cluster.backups.Resume({});
      },
    );
    if (targets.length > 0) this.print(`Resumed backups to ${targets.join(', ')}.`);
    else if (!hadUnknownBackups) this.print('No backup target is read-only.');
    if (hadUnknownBackups)
      this.print(
        "The unknown backups now count as another cluster's. They stay, and are restored only with --id.",
      );
    if (resumedHeartbeats) this.print('Alerts that have heartbeats now send them.');
  }
}
