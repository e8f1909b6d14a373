/** `skein cluster apply`. */
import { HELD_SERVICES_TEXT } from '../../../shared/client/held-services.ts';
import { Args, Flags } from '@oclif/core';
import { ConfigError } from '../../../shared/stack/problems.ts';
import { OutputCommand } from '../../cli/base-commands/client-command.ts';
import { Apply } from '../../cli/cluster-file/apply.ts';
import { readServersFile } from '../../cli/cluster-file/file.ts';
import { CommandError, ExitCode, reading } from '../../cli/command-error.ts';
import { yesFlag } from '../../cli/confirm.ts';
import { machine } from '../../cli/machine.ts';
import { twoManagersWarning } from '../../cli/present/cluster-status.ts';
import { timeoutMsOf } from '../../cli/rollout/wait.ts';
import { setupFlags } from '../../cli/setup/host-setup.ts';
import { overrideWarning } from '../context/use.ts';

export class ClusterApplyCommand extends OutputCommand {
  static override summary = 'Make real servers match a cluster file';
  static override description =
    'Logs in to each server of the file over SSH, prints a plan and asks. It never removes anything: ' +
    'what only the cluster has is listed with its removal command. The exit code is 0 only if the ' +
    'cluster matches the file. After a failure, apply again to continue.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> --create',
    '<%= config.bin %> <%= command.id %> --dry-run',
    '<%= config.bin %> <%= command.id %> --restore vault',
  ];

  static override args = {
    file: Args.string({ description: 'Cluster file', default: 'cluster.yaml', ignoreStdin: true }),
  };
  static override flags = {
    ...yesFlag,
    'dry-run': Flags.boolean({
      description: 'Only show the plan, and exit with 1 if there is a difference',
    }),
    create: Flags.boolean({
      description:
        'Start an empty cluster if all servers are empty, and make it the current context',
    }),
    restore: Flags.string({
      description: 'Rebuild a lost cluster on empty servers, from this backup target of the file',
      helpValue: 'TARGET',
      exclusive: ['create'],
    }),
    package: setupFlags.package,
    timeout: Flags.string({
      description: 'Maximum time for each node to become ready',
      default: '2m',
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(ClusterApplyCommand);
    if (timeoutMsOf(flags.timeout) < 10_000)
      throw new CommandError('--timeout must be at least 10s', ExitCode.USAGE);
    const bytes = reading(`the cluster file ${args.file}`, () => machine.readFile(args.file));
    try {
      const file = readServersFile(bytes, args.file);
      this.terminal.err(
        twoManagersWarning(file.servers.filter(({ role }) => role === 'manager').length),
      );
      const { matches, uncompared } = await new Apply(file, flags, this.terminal).run();
      if (flags.create) this.terminal.err(overrideWarning());
      const rest = uncompared.length === 0 ? '' : ` Not compared: ${uncompared.join(', ')}.`;
      this.print(
        `Cluster ${file.name} ${matches ? 'matches' : 'differs from'} ${args.file}.${rest}`,
      );
      if (flags.restore !== undefined && !flags['dry-run']) this.print(HELD_SERVICES_TEXT);
      if (!matches) this.exit(ExitCode.FAILED);
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      throw new CommandError([`cannot apply ${args.file}`, ...error.message.split('\n')]);
    }
  }
}
