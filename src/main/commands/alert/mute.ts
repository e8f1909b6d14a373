/** `skein alert mute`. */
import { Flags } from '@oclif/core';
import { muteAlert } from '../../../shared/client/monitoring/alerts.ts';
import { timeText } from '../../../shared/spec/message-json.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { forFlag } from '../../cli/flags/flag-map.ts';
import { textOrJsonFlag } from '../../cli/present/alerts.ts';
import { durationMsOf } from '../../../shared/spec/syntax/quantities.ts';

export class AlertMuteCommand extends ClientCommand {
  static override summary = 'Pause the messages of an alert';
  static override description =
    'Heartbeats continue. When the time is up, the alert sends the problems that still exist ' +
    'and the recoveries that it held back.';

  static override examples = ['<%= config.bin %> <%= command.id %> team --for 2h'];
  static override args = { name: argument('Name of the alert') };
  static override flags = {
    for: Flags.string({
      description: 'How long the alert is muted, e.g. 30m or 2d',
      default: '1h',
    }),
    format: textOrJsonFlag,
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(AlertMuteCommand);
    const ms = forFlag('for', () => durationMsOf(flags.for));
    const alert = await withCluster(flags.socket, (cluster) => muteAlert(cluster, args.name, ms));
    const [name, mutedUntil] = [alert.name, alert.mutedUntil && timeText(alert.mutedUntil)];
    if (flags.format === 'json') this.print(JSON.stringify({ name, mutedUntil }));
    else this.print(`Muted alert ${name} until ${mutedUntil}.`);
  }
}
