/** `skein token create`. */
import { Flags } from '@oclif/core';
import { createToken } from '../../../shared/client/tokens.ts';
import { TOKEN_PERMISSIONS, TOKEN_ROLES } from '../../../shared/model/tokens.ts';
import { argument } from '../../cli/arguments.ts';
import { ClientCommand } from '../../cli/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { forFlag } from '../../cli/flag-map.ts';
import { tokenJson } from '../../cli/present/tokens.ts';
import { durationMsOf } from '../../../shared/spec/syntax/quantities.ts';

export class TokenCreateCommand extends ClientCommand {
  static override summary = "Create a token for the managers' HTTP API";
  static override description =
    'The token is printed once and cannot be shown again. A viewer reads state, without the ' +
    'values of variables or configs. An operator also reads logs. ' +
    'An admin can do everything, which amounts to root on every node.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> monitor --role viewer -q',
    '<%= config.bin %> <%= command.id %> ana --role operator --allow exec --stack shop --expires 90d',
  ];

  static override args = { name: argument('Name of the token, shown in events') };
  static override flags = {
    role: Flags.option({
      description: 'Role of the token',
      options: TOKEN_ROLES,
      required: true,
    })(),
    allow: Flags.string({
      description: 'Permissions in addition to the role, separated by commas',
      options: [...TOKEN_PERMISSIONS],
      multiple: true,
      multipleNonGreedy: true,
      delimiter: ',',
    }),
    stack: Flags.string({ description: 'Limit the token to the objects of this stack' }),
    expires: Flags.string({
      description: 'Time until the token expires, e.g. 90d or 12h (default: never)',
    }),
    quiet: Flags.boolean({ char: 'q', description: 'Print only the token' }),
    format: Flags.string({
      description: 'Output format',
      options: ['text', 'json'],
      default: 'text',
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(TokenCreateCommand);
    const { role, allow, stack, expires } = flags;
    // An unset shell variable must not yield a token for the whole cluster.
    if (stack === '') throw new CommandError('--stack: expected a stack name', ExitCode.USAGE);
    const lifetimeMs =
      expires === undefined ? undefined : forFlag('expires', () => durationMsOf(expires));
    const { token, bearer } = await withCluster(flags.socket, (cluster) =>
      createToken(cluster, { name: args.name, role, allow, stack, lifetimeMs }),
    );
    if (flags.quiet) this.print(bearer);
    else if (flags.format === 'json') {
      this.print(JSON.stringify({ ...tokenJson(token), token: bearer }));
    } else {
      this.print(`Created token ${token.name} with the role ${token.role}:\n\n    ${bearer}\n`);
      this.print('Store it now: it cannot be shown again.');
    }
  }
}
