/** `skein backup resume`. */
import { requireFeature } from '../../../shared/client/features.ts';
import { listTokens } from '../../../shared/client/tokens.ts';
import { isExpired } from '../../../shared/model/tokens.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';

export class BackupResumeCommand extends ClientCommand {
  static override summary =
    'Make this cluster the only writer of its backups, and resume its services, heartbeats and tokens';
  static override description =
    'After "skein cluster restore" the targets are read-only, so that a copy of a cluster cannot add to or ' +
    'delete the backups of the original. This command makes them read-only for the original instead. ' +
    'Missed backups start at once. To give the targets back, run it on the original. ' +
    'A restored cluster also starts no service on a new server and sends no heartbeats until this command has run, even if it has no target. ' +
    'Its restored API tokens do not work either; the command names them and asks, because you may have removed one after the backup. ' +
    'The command also ends the problem unknown-backup: the backups that the cluster has no record of starting stay, and are restored only with --id.';

  static override flags = { ...yesFlag };

  async run(): Promise<void> {
    const { flags } = await this.parse(BackupResumeCommand);
    const { targets, resumedHeartbeats, hadUnknownBackups, resumedServices } = await withCluster(
      flags.socket,
      async (cluster) => {
        await requireFeature(cluster, 'backups');
        const names = (await listTokens(cluster))
          .filter((token) => token.isHeld && !isExpired(token, cluster.clock.nowMs()))
          .map(({ name }) => name);
        if (names.length > 0) {
          await confirm(
            flags,
            `This gives access to the tokens from the backup, also if you have removed them since: ${names.join(', ')}. Remove such a token first, with "skein token rm NAME".`,
          );
        }
        return cluster.backups.Resume({});
      },
    );
    if (targets.length > 0) this.print(`Resumed backups to ${targets.join(', ')}.`);
    else if (!hadUnknownBackups) this.print('No backup target is read-only.');
    if (hadUnknownBackups)
      this.print(
        "The unknown backups now count as another cluster's. They stay, and are restored only with --id.",
      );
    if (resumedServices) this.print('The restored services now start.');
    if (resumedHeartbeats) this.print('Alerts that have heartbeats now send them.');
  }
}
