/** `skein env export`. */
import { getVariables } from '../../../shared/client/variables.ts';
import { USES_OWN_NAME } from '../../../shared/model/variables.ts';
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
    // The same mark in Compose's terms, so that an import of the output changes nothing.
    const written = variables.map(({ name, value, template }) => ({
      name,
      value,
      template: template.startsWith(USES_OWN_NAME)
        ? `\${${name}+}${template.slice(USES_OWN_NAME.length)}`
        : template,
    }));
    this.terminal.out(envText(written));
  }
}
