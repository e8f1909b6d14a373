/** `skein stack config`. */
import { Command, Flags } from '@oclif/core';
import { CommandError } from '../../cli/command-error.ts';
import { stackFileFlags, projectSources, whole } from '../../cli/stack-files.ts';
import { processTerminal, type Terminal } from '../../cli/terminal/terminal.ts';
import { wholeFile } from '../../../shared/stack/compose/whole-file.ts';
import { composeFiles, projectContext } from '../../cli/project.ts';
import { problemLines } from '../../../shared/stack/problems.ts';

export class StackConfigCommand extends Command {
  static override summary = 'Merge Compose files, interpolate their variables and print the result';
  static override description =
    'Resolves include, extends, env_file and label_file, and makes paths absolute. Problems that stack deploy ' +
    'would report are printed to standard error. A cluster file is converted to an equivalent Compose file, ' +
    'with its variables as they are written.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> -c compose.yaml -c compose.production.yaml',
    '<%= config.bin %> <%= command.id %> -c cluster.yaml > compose.yaml',
  ];

  static override flags = {
    ...stackFileFlags,
    'skip-interpolation': Flags.boolean({ description: 'Do not interpolate variables' }),
  };

  terminal: Terminal = processTerminal();

  async run(): Promise<void> {
    const { flags } = await this.parse(StackConfigCommand);
    const paths = composeFiles(flags);
    const sources = await projectSources(paths, flags, this.terminal);
    const options = {
      profiles: flags.profile,
      keepsVariables: flags['skip-interpolation'],
    };
    const names = paths.join(', ');
    const { text, warnings, isInvalid } = whole(names, () =>
      wholeFile(sources, projectContext(flags), options),
    );
    for (const line of problemLines(warnings)) this.terminal.err(`${line}\n`);
    this.terminal.out(text);
    if (isInvalid === true) throw new CommandError(`${names} is invalid`);
  }
}
