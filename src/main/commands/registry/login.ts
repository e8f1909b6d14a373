/** `skein registry login`. */
import { Flags } from '@oclif/core';
import { loginRegistry } from '../../../shared/client/registries.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { secretText } from '../../cli/keys/secret-file.ts';
import { loginWarning } from '../../cli/present/object-warnings.ts';

export class RegistryLoginCommand extends ClientCommand {
  static override summary = 'Store credentials with which the nodes pull from a registry';
  static override description =
    'The cluster keeps one login for each registry, encrypted, and gives it to the nodes that ' +
    'start a task with an image from there. No task is restarted.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> ghcr.io -u ana --password-stdin < ~/shop-keys/registry-token.txt',
    '<%= config.bin %> <%= command.id %> 123456789012.dkr.ecr.eu-west-1.amazonaws.com --helper ecr-login',
  ];

  static override args = {
    host: argument('The registry as image names have it, HOST[:PORT]; docker.io for Docker Hub'),
  };

  static override flags = {
    username: Flags.string({ char: 'u', description: 'User name', exclusive: ['helper'] }),
    'password-stdin': Flags.boolean({
      description: 'Read the password or access token from standard input',
      exclusive: ['helper'],
    }),
    helper: Flags.string({
      description:
        'Have the leader get the credentials from the program docker-credential-VALUE, now and every 30 minutes',
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(RegistryLoginCommand);
    const { username, helper } = flags;
    let source;
    if (helper !== undefined) source = { helper };
    else if (username !== undefined && flags['password-stdin']) {
      source = { username, password: await this.#password() };
    } else {
      const text = 'specify --username and --password-stdin, or --helper';
      throw new CommandError(text, ExitCode.USAGE);
    }
    const { login, unverified } = await withCluster(flags.socket, (cluster) =>
      loginRegistry(cluster, { host: args.host, ...source }),
    );
    this.terminal.err(loginWarning(unverified));
    this.print(login.host);
  }

  /** Inner line breaks stay: Google's registries take a JSON file as the password. */
  async #password(): Promise<string> {
    return secretText('the password', await this.terminal.read());
  }
}
