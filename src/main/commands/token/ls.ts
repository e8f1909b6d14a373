/** `skein token ls`. */
import { Flags } from '@oclif/core';
import { listTokens } from '../../../shared/client/tokens.ts';
import { ClientCommand, listFlags } from '../../cli/base-commands/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { tokenColumns, tokenJson } from '../../cli/present/tokens.ts';
import { realEnv } from '../../env.ts';

export class TokenLsCommand extends ClientCommand {
  static override summary = 'List API tokens';
  static override flags = {
    format: listFlags.format,
    quiet: Flags.boolean({ char: 'q', description: 'Print only token names' }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(TokenLsCommand);
    const rows = await withCluster(flags.socket, listTokens);
    this.list(
      { ...flags, 'no-trunc': true },
      {
        rows,
        id: ({ name }) => name,
        columns: () => tokenColumns(realEnv.nowMs()),
        json: tokenJson,
      },
    );
  }
}
