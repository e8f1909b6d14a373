/** `skein context rm`. */
import { argument } from '../../cli/flags/arguments.ts';
import { OutputCommand } from '../../cli/base-commands/client-command.ts';
import {
  checkContextName,
  findContext,
  LOCAL_CONTEXT,
  updateContexts,
} from '../../cli/remote/contexts.ts';

export class ContextRmCommand extends OutputCommand {
  static override summary = 'Remove contexts';
  static override description = 'The clusters are not changed.';
  static override usage = 'context rm NAME...';
  static override strict = false;
  static override args = { name: argument('Name of the context; repeatable') };

  async run(): Promise<void> {
    const names = (await this.parse(ContextRmCommand)).argv.map(String);
    let wasCurrent = false;
    await updateContexts((contexts) => {
      for (const name of names) {
        if (!contexts.all.has(name)) checkContextName(name);
        findContext(contexts, name);
      }
      wasCurrent = names.includes(contexts.current);
      return {
        current: wasCurrent ? LOCAL_CONTEXT : contexts.current,
        all: new Map([...contexts.all].filter(([name]) => !names.includes(name))),
      };
    });
    for (const name of names) this.print(name);
    if (wasCurrent) {
      this.terminal.err(`The current context is now ${LOCAL_CONTEXT}, this host's node.\n`);
    }
  }
}
