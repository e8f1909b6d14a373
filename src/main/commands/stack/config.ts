/** `skein stack config`. */
import { Flags } from '@oclif/core';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { stackFlag } from '../../cli/flags/arguments.ts';
import { stackFileFlags, wholeProject } from '../../cli/stack-files.ts';
import { wholeFile } from '../../../shared/stack/compose/whole-file.ts';
import { projectSources, stackFiles } from '../../cli/project-sources.ts';
import { problemLines } from '../../../shared/stack/problems.ts';

export class StackConfigCommand extends ClientCommand {
  static override summary = 'Merge Compose files, interpolate their variables and print the result';
  static override description =
    'Resolves include, extends, env_file and label_file, and makes paths absolute. Problems that stack deploy ' +
    'would report are printed to standard error. A cluster file is converted to an equivalent Compose file, ' +
    'with its variables as they are written. It needs a cluster only if the files use a stored variable.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> -c compose.yaml -c compose.production.yaml',
    '<%= config.bin %> <%= command.id %> -c cluster.yaml > compose.yaml',
  ];

  static override flags = {
    ...stackFileFlags,
    stack: stackFlag,
    'skip-interpolation': Flags.boolean({ description: 'Do not interpolate variables' }),
  };

  protected override readonly scope = 'later';

  async run(): Promise<void> {
    const { flags } = await this.parse(StackConfigCommand);
    const files = await stackFiles(flags, flags.stack, this.terminal);
    const sources = await projectSources(files, flags, this.terminal);
    const options = {
      ...(flags.stack !== undefined && { name: flags.stack }),
      profiles: flags.profile,
      keepsVariables: flags['skip-interpolation'],
    };
    const names = files.paths.join(', ');
    const cluster = (ofFile?: string) => this.selectCluster(ofFile);
    const { result } = await wholeProject(
      names,
      { ...files, sources, name: flags.stack, cluster, fetch: 'needed' },
      (around) => wholeFile(sources, around, options),
    );
    const { text, warnings, isInvalid } = result;
    for (const line of problemLines(warnings)) this.terminal.err(`${line}\n`);
    this.terminal.out(text);
    if (isInvalid === true) throw new CommandError(`${names} is invalid`);
  }
}
