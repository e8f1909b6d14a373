/** `skein env import`. */
import { isComposeSetting } from '../../../shared/model/variables.ts';
import { PROJECT_NAME } from '../../../shared/stack/compose/project/project-name.ts';
import type { Source } from '../../../shared/stack/compose/project/project.ts';
import { NO_VARIABLES, Outside } from '../../../shared/stack/outside.ts';
import { ConfigError, problemLines } from '../../../shared/stack/problems.ts';
import { FILE_BYTES_MAX } from '../../../shared/stack/source/limits.ts';
import type { Problem } from '../../../shared/stack/source/tree.ts';
import { VariablesCommand, variablesFlags } from '../../cli/base-commands/variables-command.ts';
import { CommandError, reading } from '../../cli/command-error.ts';
import { yesFlag } from '../../cli/confirm.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { machine } from '../../cli/machine.ts';
import { whole } from '../../cli/stack-files.ts';

export class EnvImportCommand extends VariablesCommand {
  static override summary = 'Store the variables of an env file for a stack';
  static override description =
    'Reads the file as Compose reads .env, and keeps the stored variables that it does not name. With ' +
    '"x-skein: { variables: cluster }" in the Compose file, deploys use the stored variables instead of .env.';
  static override examples = [
    '<%= config.bin %> <%= command.id %> .env',
    'sops decrypt staging.env | <%= config.bin %> <%= command.id %> --stack shop-staging -',
  ];

  static override args = { file: argument('The env file, or "-" for standard input') };
  static override flags = { ...variablesFlags, ...yesFlag };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(EnvImportCommand);
    const source = await this.#read(args.file);
    const all = whole(source.path, () => this.#parse(source));
    const values = new Map([...all].filter(([name]) => !isComposeSetting(name)));
    if (values.size === 0)
      throw new CommandError(`cannot import ${source.path}: it has no variables to store`);
    const selection = await this.selectVariables(flags);
    const meant = all.get(PROJECT_NAME) || selection.stack;
    if (flags.stack === undefined && meant !== selection.stack) {
      throw new CommandError(
        `cannot import ${source.path} for stack ${selection.stack}: its ${PROJECT_NAME} is ${meant}; choose with --stack`,
      );
    }
    const skipped = [...all.keys()].filter(isComposeSetting);
    if (skipped.length > 0)
      this.terminal.err(
        `Note: Compose's own settings are not stored, so "env_file: .env" does not pass them to services: ${skipped.join(', ')}\n`,
      );
    await this.store(selection, values, flags);
  }

  async #read(path: string): Promise<Source> {
    return path === '-'
      ? { path: 'stdin', bytes: await this.terminal.read(FILE_BYTES_MAX) }
      : { path, bytes: reading(`the env file ${path}`, () => machine.readFile(path)) };
  }

  /** @throws ConfigError */
  #parse({ path, bytes }: Source): ReadonlyMap<string, string> {
    const problems: Problem[] = [];
    const notes: Problem[] = [];
    const around = { ...machine, readFile: () => bytes, envFiles: [] };
    const outside = new Outside('', around, problems, notes);
    const values = outside.variablesIn(
      { path, isRequired: true, isRaw: false },
      { file: path, line: 1, column: 1 },
      { first: outside.valueOf, last: NO_VARIABLES },
    );
    if (problems.length > 0) throw new ConfigError(problems);
    for (const line of problemLines(notes)) this.terminal.err(`Warning: ${line}\n`);
    return values;
  }
}
