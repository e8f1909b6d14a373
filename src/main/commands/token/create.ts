/** `skein token create`. */
import { Flags } from '@oclif/core';
import { createToken } from '../../../shared/client/tokens.ts';
import { PREVIEWS_DEFAULT_MAX } from '../../../shared/model/previews.ts';
import { TOKEN_PERMISSIONS, TOKEN_ROLES } from '../../../shared/model/tokens.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { forFlag } from '../../cli/flags/flag-map.ts';
import { tokenJson } from '../../cli/present/tokens.ts';
import { secretFile } from '../../cli/keys/secret-file.ts';
import { keyText, publicKeyOf } from '../../cluster/ssh/authorized-key.ts';
import { durationMsOf } from '../../../shared/spec/syntax/quantities.ts';
import { installTokenKey } from '../../cli/hosts/key-token.ts';

export class TokenCreateCommand extends ClientCommand {
  static override summary = "Create a token for the managers' HTTP API, or for an SSH key";
  static override description =
    'The token is printed once and cannot be shown again. A viewer reads state, without the ' +
    'values of variables or configs. An operator also reads logs. A deployer also deploys one stack. ' +
    'An admin can do everything, which amounts to root on every node.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> monitor --role viewer -q',
    '<%= config.bin %> <%= command.id %> ana --role operator --allow exec --stack shop --expires 90d',
    '<%= config.bin %> <%= command.id %> ci --role deployer --stack shop --ssh-key ~/.ssh/ci.pub --hosts shop.example.com',
    "<%= config.bin %> <%= command.id %> previews --role deployer --stack 'shop-pr-*' --ssh-key previews.pub --hosts '*.preview.example.net'",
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
    stack: Flags.string({
      description:
        "Limit the token to the objects of this stack, or a deployer to the previews of a pattern such as 'shop-pr-*'",
    }),
    'max-stacks': Flags.integer({
      description: `Number of previews that the pattern may have (default: ${PREVIEWS_DEFAULT_MAX})`,
      min: 1,
    }),
    'ssh-key': Flags.string({
      description: "File with a public SSH key, which gets the token's rights on the managers",
    }),
    hosts: Flags.string({
      description:
        'Host names and published ports that a deployer may add to its stack, separated by commas, e.g. shop.example.com,:8080',
      multiple: true,
      multipleNonGreedy: true,
      delimiter: ',',
    }),
    'images-from': Flags.string({
      description: 'Another stack whose images a deployer may deploy; repeatable',
      multiple: true,
      multipleNonGreedy: true,
    }),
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
    const {
      role,
      allow,
      stack,
      expires,
      hosts,
      'images-from': imagesFrom,
      'ssh-key': keyFile,
    } = flags;
    // An unset shell variable must not yield a token for the whole cluster.
    if (stack === '') throw new CommandError('--stack: expected a stack name', ExitCode.USAGE);
    const lifetimeMs =
      expires === undefined ? undefined : forFlag('expires', () => durationMsOf(expires));
    const key =
      keyFile === undefined ? undefined : publicKeyOf(await secretFile('ssh-key', keyFile));
    const { token, bearer } = await withCluster(flags.socket, (cluster) =>
      createToken(cluster, {
        name: args.name,
        role,
        allow,
        stack,
        lifetimeMs,
        hosts,
        imagesFrom,
        maxStacks: flags['max-stacks'],
        sshKey: key?.fingerprint,
        publicKey: key && keyText(key),
      }),
    );
    const { socket } = flags;
    const err = (text: string): void => this.terminal.err(text);
    const installed =
      key &&
      (await withCluster(socket, (cluster) =>
        installTokenKey({ cluster, socket, err }, token.name, key),
      ));
    if (flags.quiet) this.print(bearer);
    else if (flags.format === 'json') {
      this.print(
        JSON.stringify({ ...tokenJson(token), token: bearer, authorizedKey: installed?.line }),
      );
    } else if (installed !== undefined) {
      this.print(`Created token ${token.name} with the role ${token.role}.`);
      if (installed.outcome !== '') this.print(installed.outcome);
    } else {
      this.print(`Created token ${token.name} with the role ${token.role}:\n\n    ${bearer}\n`);
      this.print('Store it now: it cannot be shown again.');
    }
  }
}
