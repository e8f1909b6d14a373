/** What the commands of `skein env` share: their stack, and storing values. */
import { readVariables } from '../../../shared/client/variables.ts';
import { confirm } from '../confirm.ts';
import { withCluster } from '../connection.ts';
import { stackFlag } from '../flags/arguments.ts';
import { localAuthor } from '../local-author.ts';
import { projectFlags } from '../project.ts';
import { ProjectCommand, type StackSelection } from './project-command.ts';

export const variablesFlags = { ...projectFlags, stack: stackFlag };

export const variablesText = (count: number): string =>
  count === 1 ? '1 variable' : `${count} variables`;

export abstract class StoringCommand extends ProjectCommand {
  /** Asks before it replaces a value. Only the changed names are sent, so that others may change the rest meanwhile. */
  protected async store(
    { stack, socket }: StackSelection,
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
      this.terminal.err(
        "The next deploy applies the change. A new value is in no backup until the cluster's next one.\n",
      );
    });
  }
}
