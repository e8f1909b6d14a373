/** `skein env rm`. */
import { getVariables } from '../../../shared/client/variables.ts';
import { afterRemoving } from '../../../shared/stack/variable-references.ts';
import {
  followersText,
  VariablesCommand,
  variablesFlags,
  variablesText,
} from '../../cli/base-commands/variables-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import { withCluster } from '../../cli/connection.ts';

export class EnvRmCommand extends VariablesCommand {
  static override summary = 'Delete stored variables of a stack';
  static override description =
    'Services change only with the next deploy. No other command deletes variables, not even "skein stack rm".';
  static override usage = 'env rm [FLAGS] NAME...';
  static override strict = false;
  static override flags = { ...variablesFlags, ...yesFlag };

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(EnvRmCommand);
    const names = [...new Set(argv.map(String))];
    if (names.length === 0) throw new CommandError('specify a variable', ExitCode.USAGE);
    const { stack, socket } = await this.selectVariables(flags);
    await withCluster(socket, async (cluster) => {
      const stored = await getVariables(cluster, stack);
      const unknown = names.find((name) => stored.every((each) => each.name !== name));
      if (unknown !== undefined) {
        throw new CommandError(
          `cannot delete ${unknown}: stack ${stack} has no such variable; nothing was changed`,
        );
      }
      const list = names.join(', ');
      const followers = followersText(stored, afterRemoving(stack, stored, names));
      await confirm(
        flags,
        `This deletes ${list} of stack ${stack}. ${followers}The cluster keeps no copy.`,
      );
      await cluster.variables.RemoveVariables({ stack, names });
      this.print(`Deleted ${variablesText(names.length)} of stack ${stack}: ${list}`);
      if (followers !== '') this.terminal.err(`${followers.trim()}\n`);
    });
  }
}
