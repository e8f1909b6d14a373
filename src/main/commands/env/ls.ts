/** `skein env ls`. */
import { Flags } from '@oclif/core';
import { listVariables } from '../../../shared/client/variables.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { timeText } from '../../../shared/spec/message-json.ts';
import { listFlags } from '../../cli/base-commands/client-command.ts';
import { VariablesCommand, variablesFlags } from '../../cli/base-commands/variables-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { ageText } from '../../cli/present/age.ts';
import { realEnv } from '../../env.ts';

export class EnvLsCommand extends VariablesCommand {
  static override summary = "List a stack's stored variables, without their values";
  static override flags = {
    ...variablesFlags,
    format: listFlags.format,
    quiet: Flags.boolean({ char: 'q', description: 'Print only the names' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(EnvLsCommand);
    const { stack, socket } = await this.selectVariables(flags);
    const variables = await withCluster(socket, (cluster) => listVariables(cluster, stack));
    const nowMs = realEnv.nowMs();
    this.list(
      { ...flags, 'no-trunc': true },
      {
        rows: variables.toSorted((a, b) => (a.name < b.name ? -1 : 1)),
        id: ({ name }) => name,
        columns: () => [
          { title: 'NAME', cell: ({ name }) => name },
          {
            title: 'CHANGED',
            cell: ({ changedAt }) => `${ageText(nowMs - millisOf(changedAt))} ago`,
          },
          { title: 'BY', cell: ({ author }) => author },
        ],
        json: ({ name, changedAt, author }) => ({
          name,
          changedAt: changedAt === undefined ? null : timeText(changedAt),
          author,
        }),
      },
    );
  }
}
