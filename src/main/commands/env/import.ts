/** `skein env import`. */
import { delimiter, resolve } from 'node:path';
import { Flags } from '@oclif/core';
import { type Definition, isComposeSetting } from '../../../shared/model/variables.ts';
import { PROJECT_NAME } from '../../../shared/stack/compose/project/project-name.ts';
import type { Source } from '../../../shared/stack/compose/project/project.ts';
import { interpolated } from '../../../shared/stack/source/interpolation.ts';
import { FILE_BYTES_MAX } from '../../../shared/stack/source/limits.ts';
import { definitionsIn, IMPORT_FORMATS } from '../../../shared/stack/variable-import.ts';
import { VariablesCommand, variablesFlags } from '../../cli/base-commands/variables-command.ts';
import { CommandError, reading } from '../../cli/command-error.ts';
import { yesFlag } from '../../cli/confirm.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { withFileOwners } from '../../cli/key-files/file-owners.ts';
import { machine } from '../../cli/machine.ts';
import { findComposeFiles } from '../../cli/project.ts';
import { stackSources, whole } from '../../cli/project-sources.ts';
import { Summaries } from '../../cli/project-summaries.ts';

/** Its references are looked up among the file's literal values. */
function projectNameIn(all: ReadonlyMap<string, Definition>): string | undefined {
  const { value, template } = all.get(PROJECT_NAME) ?? {};
  if (!template) return value;
  const valueOf = (name: string): string | undefined => all.get(name)?.value;
  return interpolated(template, { valueOf, missing: () => '', hasShortForm: true });
}

/**
 * The cluster stores no setting of Compose, so a checkout without the file would deploy less than Compose does with it.
 *
 * @param isListed whether `x-skein.stacks` chooses the Compose files
 * @throws CommandError
 */
function refuseSelection(
  path: string,
  all: ReadonlyMap<string, Definition>,
  isListed: boolean,
): void {
  const textOf = (name: string): string => all.get(name)?.template ?? all.get(name)?.value ?? '';
  const refuse = (name: string, what: string, fix: string): never => {
    throw new CommandError(
      `cannot import ${path}: its ${name} cannot be stored, so other checkouts would deploy without those ${what}. Remove that line, and ${fix}`,
    );
  };
  if (textOf('COMPOSE_PROFILES') !== '')
    refuse(
      'COMPOSE_PROFILES',
      'profiles',
      'delete "profiles" from the services that this stack runs, or give every deploy --profile',
    );
  const named = textOf('COMPOSE_FILE')
    .split(textOf('COMPOSE_PATH_SEPARATOR') || delimiter)
    .filter(Boolean);
  const found = new Set(findComposeFiles({})?.map((file) => resolve(file)));
  if (!isListed && named.some((file) => !found.has(resolve(file))))
    refuse('COMPOSE_FILE', 'files', 'list the files in x-skein.stacks, or give every deploy -c');
}

export class EnvImportCommand extends VariablesCommand {
  static override summary = 'Store the variables of an env file for a stack';
  static override description =
    'Keeps references such as ${DB_HOST}, which then follow the stored variables, and never reads your shell. ' +
    'The stored variables that the file lacks stay. With ' +
    '"x-skein: { variables: cluster }" in the Compose file, deploys use the stored variables instead of .env.';
  static override examples = [
    '<%= config.bin %> <%= command.id %> .env',
    'sops decrypt --output-type json staging.env | <%= config.bin %> <%= command.id %> --stack shop-staging --format json -',
  ];

  static override args = { file: argument('The env file, or "-" for standard input') };
  static override flags = {
    ...variablesFlags,
    format: Flags.option({
      description:
        "Read the file as Compose's .env, as raw NAME=VALUE lines, or as a JSON object; raw and json keep every character",
      options: IMPORT_FORMATS,
      default: 'env' as const,
    })(),
    ...yesFlag,
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(EnvImportCommand);
    const source = await this.#read(args.file);
    const all = whole(source.path, () => definitionsIn(source, flags.format));
    const definitions = [...all.values()].filter(({ name }) => !isComposeSetting(name));
    if (definitions.length === 0)
      throw new CommandError(`cannot import ${source.path}: it has no variables to store`);
    const selection = await this.selectVariables(flags);
    const { list } = await Summaries.open(this.withChoice(flags), this.terminal);
    refuseSelection(source.path, all, list !== undefined);
    if (args.file !== '-') {
      const files = list?.filesWithEnvFile(selection.stack, args.file);
      if (files !== undefined)
        await withFileOwners(files, await stackSources(files.paths, this.terminal));
    }
    const meant = flags.stack ?? (projectNameIn(all) || selection.stack);
    if (meant !== selection.stack) {
      throw new CommandError(
        `cannot import ${source.path} for stack ${selection.stack}: its ${PROJECT_NAME} is ${meant}; choose with --stack`,
      );
    }
    const skipped = [...all.keys()].filter(isComposeSetting);
    if (skipped.length > 0)
      this.terminal.err(
        `Note: Compose's own settings are not stored, so "env_file: .env" does not pass them to services: ${skipped.join(', ')}\n`,
      );
    const others = await this.store(selection, definitions, flags);
    if (others.length > 0)
      this.terminal.err(
        `Note: ${source.path} lacks these stored variables, which stay: ${others.join(', ')}. Delete one with "skein env rm --stack ${selection.stack} NAME"\n`,
      );
  }

  async #read(path: string): Promise<Source> {
    return path === '-'
      ? { path: 'stdin', bytes: await this.terminal.read(FILE_BYTES_MAX) }
      : { path, bytes: reading(`the env file ${path}`, () => machine.readFile(path)) };
  }
}
