/** `skein backup resume`. */
import { requireFeature } from '../../../shared/client/features.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';

export class BackupResumeCommand extends ClientCommand {
  static override summary =
    'Make this cluster the only writer of its backups, and resume its heartbeats';
  static override description =
    'After "skein cluster restore" the targets are read-only, so that a copy of a cluster cannot add to or ' +
    'delete the backups of the original. This command makes them read-only for the original instead, unless that runs version 0.4 or older. ' +
    'Missed backups start at once. To give the targets back, run it on the original. ' +
    'A restored cluster also sends no heartbeats until this command has run, even if it has no target.';

  async run(): Promise<void> {
    const { flags } = await this.parse(BackupResumeCommand);
    const { targets, resumedHeartbeats } = await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'backup-guards');
      return cluster.backups.Resume({});
    });
    this.print(
      targets.length === 0
        ? 'No backup target is read-only.'
        : `Resumed backups to ${targets.join(', ')}.`,
    );
    if (resumedHeartbeats) this.print('Alerts that have heartbeats now send them.');
  }
}
