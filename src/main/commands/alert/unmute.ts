/** `skein alert unmute`. */
import { unmuteAlert } from '../../../shared/client/monitoring/alerts.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { textOrJsonFlag } from '../../cli/present/alerts.ts';

export class AlertUnmuteCommand extends ClientCommand {
  static override summary = 'Resume the messages of a muted alert';
  static override args = { name: argument('Name of the alert') };
  static override flags = { format: textOrJsonFlag };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(AlertUnmuteCommand);
    const { name } = args;
    await withCluster(flags.socket, (cluster) => unmuteAlert(cluster, name));
    if (flags.format === 'json') this.print(JSON.stringify({ name, mutedUntil: null }));
    else this.print(`Unmuted alert ${name}.`);
  }
}
