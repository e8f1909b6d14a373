/** `skein context rename`. */
import { argument } from '../../cli/flags/arguments.ts';
import { OutputCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { checkContextName, findContext, updateContexts } from '../../cli/remote/contexts.ts';

export class ContextRenameCommand extends OutputCommand {
  static override summary = 'Rename a context';
  static override description = 'Also change SKEIN_CONTEXT and x-skein.context where they name it.';
  static override args = {
    name: argument('Name of the context'),
    new: argument('New name of the context'),
  };

  async run(): Promise<void> {
    const { args } = await this.parse(ContextRenameCommand);
    checkContextName(args.new);
    const renamed = (name: string): string => (name === args.name ? args.new : name);
    await updateContexts((contexts) => {
      findContext(contexts, args.name);
      if (contexts.all.has(args.new))
        throw new CommandError(`context "${args.new}" already exists`);
      const all = new Map([...contexts.all].map(([name, context]) => [renamed(name), context]));
      return { current: renamed(contexts.current), all };
    });
    this.print(args.new);
  }
}
