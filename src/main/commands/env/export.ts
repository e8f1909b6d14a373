/** `skein env export`. */
import { readVariables } from '../../../shared/client/variables.ts';
import { envText } from '../../../shared/stack/source/env-text.ts';
import { VariablesCommand, variablesFlags } from '../../cli/base-commands/variables-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';

export class EnvExportCommand extends VariablesCommand {
  static override summary = "Print a stack's stored variables with their values, as an env file";
  static override description = 'Compose and "skein env import" read the same values from it.';
  static override flags = variablesFlags;

  async run(): Promise<void> {
    const { flags } = await this.parse(EnvExportCommand);
    const { stack, socket } = await this.selectVariables(flags);
    const values = await withCluster(socket, (cluster) => readVariables(cluster, stack));
    if (values.size === 0)
      throw new CommandError(`cannot export the variables: stack ${stack} has none stored`);
    this.terminal.out(envText(values));
  }
}
