/** `skein logs`. */
import { Args, Flags } from '@oclif/core';
import { LogsCommand, logsFlags } from '../cli/base-commands/logs-command.ts';
import { Summaries } from '../cli/project-summaries.ts';

export class SearchLogsCommand extends LogsCommand {
  static override summary = 'Search the logs of all services, including tasks that are gone';
  static override description =
    "Merges the nodes' log stores in time order, and writes both of a task's streams to standard " +
    'output. A node that does not answer is named in a warning, and the rest is shown.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> --follow --tail 20 shop_web shop_api',
    '<%= config.bin %> <%= command.id %> --stack shop --since 1h --grep timeout',
    '<%= config.bin %> <%= command.id %> --previous shop_web.2',
    '<%= config.bin %> <%= command.id %> --requests --host shop.example.com --status 5xx --since 1h',
    '<%= config.bin %> <%= command.id %> --requests --slower-than 1s --since 1h',
  ];

  static override strict = false;
  static override args = {
    service: Args.string({
      description: 'Services, replicas such as web.2, or tasks, by name or ID (default: all)',
      ignoreStdin: true,
    }),
  };

  static override flags = {
    stack: Flags.string({
      description:
        'Show only lines of this stack (default without services: the chosen one of x-skein.stacks)',
    }),
    ...logsFlags,
  };

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(SearchLogsCommand);
    const isOpen = flags.stack === undefined && argv.length === 0;
    const stack = isOpen
      ? (await Summaries.open(this.withChoice(flags), this.terminal)).list?.chosen
      : flags.stack;
    await this.showLogs(flags, (show) =>
      this.withTargets({ ...flags, stack }, argv.map(String), (cluster, references) =>
        show(cluster, { references, stack }),
      ),
    );
  }
}
