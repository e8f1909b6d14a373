/** What the commands of `skein env` share: their stack, and storing values. */
import { readVariables } from '../../../shared/client/variables.ts';
import { stackNameProblem } from '../../../shared/model/stack-names.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { confirm } from '../confirm.ts';
import { withCluster } from '../connection.ts';
import { stackFlag } from '../flags/arguments.ts';
import { localAuthor } from '../local-author.ts';
import { type ProjectFlags, projectFlags } from '../project.ts';
import { ProjectCommand, type StackSelection } from './project-command.ts';

export const variablesFlags = { ...projectFlags, stack: stackFlag };

export const variablesText = (count: number): string =>
  count === 1 ? '1 variable' : `${count} variables`;

export abstract class VariablesCommand extends ProjectCommand {
  /** The cluster is the one to which these files would deploy the stack. */
  protected async selectVariables(
    flags: ProjectFlags & { readonly stack?: string | undefined },
  ): Promise<StackSelection> {
    const selection = await this.selectStack(flags, flags.stack, true);
    const problem = stackNameProblem(selection.stack);
    if (problem !== undefined) throw new CommandError(problem, ExitCode.USAGE);
    return selection;
  }

  /** Asks before it replaces a value. Only the changed names are sent, so that others may change the rest meanwhile. */
  protected async store(
    { stack, socket, project }: StackSelection,
    values: ReadonlyMap<string, string>,
    flags: { readonly yes: boolean },
  ): Promise<void> {
    await withCluster(socket, async (cluster) => {
      const stored = await readVariables(cluster, stack);
      const variables = Array.from(values, ([name, value]) => ({ name, value })).filter(
        ({ name, value }) => stored.get(name) !== value,
      );
      if (variables.length === 0)
        return this.print(`Stack ${stack} already has these values; nothing to change`);
      const names = variables.map(({ name }) => name);
      const replaces = names.filter((name) => stored.has(name));
      if (replaces.length > 0) {
        const consequence = `This replaces ${replaces.join(', ')} of stack ${stack}. The cluster keeps no earlier values.`;
        await confirm(flags, consequence);
      }
      await cluster.variables.SetVariables({ stack, variables, replaces, author: localAuthor() });
      this.print(`Stored ${variablesText(names.length)} for stack ${stack}: ${names.join(', ')}`);
      const next =
        project?.usesStoredVariables === false
          ? 'Deploys use stored variables once the Compose file has "x-skein: { variables: cluster }".'
          : 'The next deploy applies the change.';
      this.terminal.err(`${next} A new value is in no backup until the cluster's next one.\n`);
    });
  }
}
