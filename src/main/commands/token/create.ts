/** `skein token create`. */
import { resolve } from 'node:path';
import { Flags } from '@oclif/core';
import { ClientError } from '../../../shared/client/errors.ts';
import { createToken, removeToken } from '../../../shared/client/tokens.ts';
import { TOKEN_PERMISSIONS, TOKEN_ROLES } from '../../../shared/model/tokens.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { forFlag } from '../../cli/flags/flag-map.ts';
import { managersWithout } from '../../cli/hosts/key-access.ts';
import { tokenJson } from '../../cli/present/tokens.ts';
import { isRemoteSocket, remoteOf } from '../../cli/remote/selection.ts';
import { secretFile } from '../../cli/keys/secret-file.ts';
import {
  authorizedLine,
  installKey,
  keyText,
  type PublicKey,
  publicKeyOf,
} from '../../cluster/ssh/authorized-key.ts';
import { isLearned } from '../../cluster/ssh/learned.ts';
import { durationMsOf } from '../../../shared/spec/syntax/quantities.ts';
import type { SshManager } from '../../../shared/wire/gen/tokens.ts';

function refusalOf({ hostname, isDown, host }: SshManager): string {
  if (host === undefined) return '';
  return isDown
    ? `${hostname} is down, and installs the key when it is back\n`
    : `Warning: ${hostname} has not installed the key; "skein problems" has the cause\n`;
}

export class TokenCreateCommand extends ClientCommand {
  static override summary = "Create a token for the managers' HTTP API, or for an SSH key";
  static override description =
    'The token is printed once and cannot be shown again. A viewer reads state, without the ' +
    'values of variables or configs. An operator also reads logs. A deployer also deploys one stack. ' +
    'An admin can do everything, which amounts to root on every node.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> monitor --role viewer -q',
    '<%= config.bin %> <%= command.id %> ana --role operator --allow exec --stack shop --expires 90d',
    '<%= config.bin %> <%= command.id %> ci --role deployer --stack shop --ssh-key ci.pub --hosts shop.example.com',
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
        sshKey: key?.fingerprint,
        publicKey: key && keyText(key),
      }),
    );
    const isRemote = isRemoteSocket(flags.socket);
    // First, so that the managers and this command do not write the same file at once.
    const lacking =
      key &&
      (await withCluster(flags.socket, (cluster) =>
        managersWithout(cluster, token.name, { isRemote }),
      ));
    const line = key && (await this.#install(flags.socket, token.name, key));
    this.terminal.err(lacking?.map(refusalOf).join('') ?? '');
    if (flags.quiet) this.print(bearer);
    else if (flags.format === 'json') {
      this.print(JSON.stringify({ ...tokenJson(token), token: bearer, authorizedKey: line }));
    } else if (line !== undefined) {
      this.print(`Created token ${token.name} with the role ${token.role}.`);
      const isAutomatic = lacking?.every(({ host }) => host !== undefined) === true;
      if (!isAutomatic) {
        this.print(
          `On each manager that does not have it yet, add this line to ~/.ssh/authorized_keys:\n\n${line}`,
        );
      } else if (lacking.length === 0) {
        this.print('Every manager accepts the key, and new managers will install it.');
      }
    } else {
      this.print(`Created token ${token.name} with the role ${token.role}:\n\n    ${bearer}\n`);
      this.print('Store it now: it cannot be shown again.');
    }
  }

  /** Installs the key at the user's own addresses, whose managers may not do it for that SSH user. Returns its line. */
  async #install(socket: string, name: string, key: PublicKey): Promise<string> {
    if (!isRemoteSocket(socket)) return authorizedLine(name, key, resolve(socket));
    const { addresses } = await remoteOf(socket);
    for (const address of addresses.filter((each) => !isLearned(each))) {
      const isInstalled = await installKey(address, name, key).catch((error: unknown) => {
        if (!(error instanceof ClientError)) throw error;
        this.terminal.err(`Warning: ${error.message}\n`);
      });
      if (isInstalled === true) this.terminal.err(`Installed the key on ${address.text}\n`);
      if (isInstalled !== false) continue;
      await withCluster(socket, (cluster) => removeToken(cluster, name));
      throw new CommandError(
        `cannot create token ${name}: the key already has a login at ${address.text}, so the token would not limit it; ` +
          'use a new key, or remove it from ~/.ssh/authorized_keys there',
      );
    }
    return authorizedLine(name, key, addresses[0]?.socket);
  }
}
