/** `skein stack logs`. */
import { stackArgument } from '../../cli/flags/arguments.ts';
import { LogsCommand, logsFlags } from '../../cli/base-commands/logs-command.ts';
import { withCluster } from '../../cli/connection.ts';

export class StackLogsCommand extends LogsCommand {
  static override summary = 'Show the logs of all services of a stack';
  static override description = 'The same as "skein logs --stack STACK".';
  static override examples = ['<%= config.bin %> <%= command.id %> --follow --tail 20 shop'];
  static override args = { stack: stackArgument };
  static override flags = logsFlags;

  async run(): Promise<void> {
    const { args, flags } = await this.parse(StackLogsCommand);
    const { stack, socket } = await this.selectListedStack(flags, args.stack);
    await this.showLogs(flags, (show) =>
      withCluster(socket, (cluster) => show(cluster, { stack })),
    );
  }
}
