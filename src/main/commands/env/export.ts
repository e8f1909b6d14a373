/** `skein env export`. */
import { getVariables } from '../../../shared/client/variables.ts';
import { envText } from '../../../shared/stack/source/env-text.ts';
import { VariablesCommand, variablesFlags } from '../../cli/base-commands/variables-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';

export class EnvExportCommand extends VariablesCommand {
  static override summary = "Print a stack's stored variables with their values, as an env file";
  static override description =
    'References stay as they are. Compose and "skein env import" read the same values from the output.';
  static override flags = variablesFlags;

  async run(): Promise<void> {
    const { flags } = await this.parse(EnvExportCommand);
    const { stack, socket } = await this.selectVariables(flags);
    const variables = await withCluster(socket, (cluster) => getVariables(cluster, stack));
    if (variables.length === 0)
      throw new CommandError(`cannot export the variables: stack ${stack} has none stored`);
    this.terminal.out(envText(variables));
  }
}
