/** `skein context ls`. */
import { Flags } from '@oclif/core';
import { listFlags, OutputCommand } from '../../cli/base-commands/client-command.ts';
import { Places } from '../../cli/places.ts';
import { LOCAL_CONTEXT, readContexts } from '../../cli/remote/contexts.ts';
import { overrideWarning } from './use.ts';

export class ContextLsCommand extends OutputCommand {
  static override summary = 'List contexts';
  static override description = `The current context is marked with *. The context ${LOCAL_CONTEXT} is this host's node.`;
  static override flags = {
    format: listFlags.format,
    quiet: Flags.boolean({ char: 'q', description: 'Print only context names' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(ContextLsCommand);
    const { current, all } = await readContexts();
    const local = { addresses: [new Places().socketThere], cluster: undefined };
    const rows = [[LOCAL_CONTEXT, local] as const, ...all].map(
      ([name, { addresses, cluster }]) => ({
        name,
        current: name === current,
        addresses: [...addresses],
        clusterId: cluster ?? null,
      }),
    );
    this.list(
      { ...flags, 'no-trunc': true },
      {
        rows,
        id: ({ name }) => name,
        columns: () => [
          { title: 'name', cell: ({ name }) => name },
          { title: 'current', cell: (row) => (row.current ? '*' : '') },
          { title: 'addresses', cell: ({ addresses }) => addresses.join(', ') },
        ],
        json: (row) => row,
      },
    );
    this.terminal.err(overrideWarning());
  }
}
