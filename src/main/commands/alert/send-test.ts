/** `skein alert test`. */
import { testAlert } from '../../../shared/client/monitoring/alerts.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { textOrJsonFlag } from '../../cli/present/alerts.ts';

export class AlertTestCommand extends ClientCommand {
  static override summary = "Send a test message to an alert's webhook";
  static override description =
    'The leader sends the message, also if the alert is muted. Exits with 1 if it is not delivered. ' +
    'A monitor gets a heartbeat instead, unless a problem is open.';

  static override args = { name: argument('Name of the alert') };
  static override flags = { format: textOrJsonFlag };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(AlertTestCommand);
    const { name } = args;
    await withCluster(flags.socket, (cluster) => testAlert(cluster, name));
    if (flags.format === 'json') this.print(JSON.stringify({ name, delivered: true }));
    else this.print(`Delivered a test message to alert ${name}.`);
  }
}
