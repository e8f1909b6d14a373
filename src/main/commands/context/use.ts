/** `skein context use`. */
import { argument } from '../../cli/flags/arguments.ts';
import { OutputCommand } from '../../cli/base-commands/client-command.ts';
import { findContext, LOCAL_CONTEXT, updateContexts } from '../../cli/remote/contexts.ts';

/** Empty unless a variable takes precedence over the current context. */
export function overrideWarning(): string {
  const variable = ['SKEIN_SOCKET', 'SKEIN_CONTEXT'].find((name) => Boolean(process.env[name]));
  return variable === undefined
    ? ''
    : `Warning: ${variable} is set and overrides the current context\n`;
}

export class ContextUseCommand extends OutputCommand {
  static override summary = 'Set the current context';
  static override description =
    'Commands use the current context unless --socket, --context, SKEIN_SOCKET, SKEIN_CONTEXT ' +
    "or a Compose file's x-skein.context selects another cluster.";

  static override examples = [
    '<%= config.bin %> <%= command.id %> prod',
    `<%= config.bin %> <%= command.id %> ${LOCAL_CONTEXT}`,
  ];

  static override args = {
    name: argument(`Name of the context, or ${LOCAL_CONTEXT} for this host's node`),
  };

  async run(): Promise<void> {
    const { name } = (await this.parse(ContextUseCommand)).args;
    await updateContexts((contexts) => {
      if (name !== LOCAL_CONTEXT) findContext(contexts, name);
      return { ...contexts, current: name };
    });
    this.print(name);
    this.terminal.err(overrideWarning());
  }
}
