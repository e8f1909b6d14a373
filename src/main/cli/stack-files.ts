/** The flags that name Compose files, and the loading of those files. */
import { basename, delimiter, resolve } from 'node:path';
import { Flags } from '@oclif/core';
import { skeinCommand } from '../../shared/client/diagnosis/diagnosis.ts';
import type { DesiredCluster } from '../../shared/stack/cluster-file.ts';
import {
  loadComposeFiles,
  type ProjectSummary,
  readSummary,
  stackOf,
} from '../../shared/stack/compose/compose-file.ts';
import { fileKind } from '../../shared/stack/compose/kind.ts';
import { servicesReading } from '../../shared/stack/compose/project/variables-key.ts';
import type { Source } from '../../shared/stack/compose/project/project.ts';
import { type BuildFlags, scopeOf } from './images/flags.ts';
import { machine } from './machine.ts';
import {
  type FileContext,
  type LocalProject,
  Outside,
  type RelativeBinds,
} from '../../shared/stack/outside.ts';
import { ConfigError, noteLines, problemLines } from '../../shared/stack/problems.ts';
import { FILE_BYTES_MAX } from '../../shared/stack/source/limits.ts';
import { printFileNotes } from './deploy/brief-plan.ts';
import { CommandError, ExitCode, reading } from './command-error.ts';
import type { Terminal } from './terminal/terminal.ts';
import {
  composeFiles,
  findComposeFiles,
  projectContext,
  type ProjectFlags,
  projectFlags,
} from './project.ts';
import { namesText } from './present/plan.ts';
import {
  type Fetched,
  type Reading,
  readWithVariables,
  requireComparable,
} from './project-variables.ts';

const STANDARD_INPUT = '-';

export const stackFileFlags = {
  ...projectFlags,
  profile: Flags.string({
    description: 'Also include the services of this Compose profile; repeatable',
    multiple: true,
    multipleNonGreedy: true,
    default: [],
    defaultHelp: async () => undefined,
  }),
};

/** For commands that compare the files with the cluster. */
export const desiredStackFlags = {
  ...stackFileFlags,
  prune: Flags.boolean({
    description:
      'Remove services, networks, secrets and configs that are no longer in the Compose files',
    // Without a default it would be undefined.
    default: false,
  }),
  service: Flags.string({
    description:
      'Deploy only this service, the jobs that it awaits and its missing dependencies; repeatable',
    multiple: true,
    multipleNonGreedy: true,
    exclusive: ['prune'],
  }),
  strict: Flags.boolean({
    description: 'Fail if the Compose files contain keys that Skein ignores',
  }),
};

type FileFlags = ProjectFlags & {
  readonly profile: readonly string[];
  /** Services whose profiles are active too. */
  readonly targets?: readonly string[];
};

/** @throws CommandError if a file cannot be read */
export async function stackSources(
  paths: readonly string[],
  terminal: Terminal,
): Promise<readonly [Source, ...Source[]]> {
  const [first, ...others] = await Promise.all(
    paths.map(async (path): Promise<Source> => {
      if (path === STANDARD_INPUT)
        return { path: 'stdin', bytes: await terminal.read(FILE_BYTES_MAX) };
      return { path, bytes: reading(`the Compose file ${path}`, () => machine.readFile(path)) };
    }),
  );
  if (first === undefined)
    throw new CommandError('specify a Compose file with --compose-file', ExitCode.USAGE);
  return [first, ...others];
}

/** The files that `COMPOSE_FILE` names, in the environment or in the env file of the project at `path`. */
function listedFiles(path: string, flags: ProjectFlags): readonly string[] {
  const { valueOf } = new Outside(path, projectContext(flags), [], []);
  return whole('an env file', () =>
    (valueOf('COMPOSE_FILE') ?? '').split(valueOf('COMPOSE_PATH_SEPARATOR') || delimiter),
  ).filter((each) => each !== '');
}

/**
 * An override file usually has settings for development, so it reaches a cluster only by name (MNG170).
 *
 * @param command the command's words, such as `stack deploy`
 * @param argv the words that were typed after them
 * @throws CommandError with the command line for each choice
 */
export function refuseUnnamedOverride(
  flags: ProjectFlags,
  command: readonly string[],
  argv: readonly string[],
): void {
  if (flags['compose-file'] !== undefined) return;
  const [base, override] = findComposeFiles(flags) ?? [];
  if (base === undefined || override === undefined) return;
  const line = (...files: readonly string[]): string =>
    skeinCommand(...command, ...files.flatMap((file) => ['-c', file]), ...argv);
  throw new CommandError(
    [
      `cannot choose the Compose files: ${override} may have settings for development, and no -c names it`,
      `Without it: ${line(base)}`,
      `With it:    ${line(base, override)}`,
    ],
    ExitCode.USAGE,
  );
}

/** @throws CommandError if `COMPOSE_FILE` would make Compose read other files than the default ones */
export function projectSources(
  paths: readonly string[],
  flags: ProjectFlags,
  terminal: Terminal,
): Promise<readonly [Source, ...Source[]]> {
  if (flags['compose-file'] === undefined) {
    const listed = listedFiles(paths[0] ?? '', flags);
    if (listed.length > 0 && keyOf(listed) !== keyOf(paths)) {
      throw new CommandError(
        `COMPOSE_FILE is not supported; name the files instead: -c ${listed.join(' -c ')}`,
        ExitCode.USAGE,
      );
    }
  }
  return stackSources(paths, terminal);
}

const keyOf = (paths: readonly string[]): string => paths.map((path) => resolve(path)).join('\n');

type ProjectStack = DesiredCluster &
  Record<'relativeBinds' | 'pwdBinds', RelativeBinds> & {
    readonly project: LocalProject;
    /** The stored variables, if the files use them. */
    readonly fetched?: Fetched;
  };

/** Loads the desired stack, and warns of ignored keys. @throws CommandError with all errors */
export async function desiredStack(
  name: string | undefined,
  flags: FileFlags & BuildFlags & { readonly strict: boolean },
  terminal: Terminal,
  variables: Pick<Reading, 'cluster' | 'fetch'>,
): Promise<ProjectStack> {
  const sources = await projectSources(composeFiles(flags), flags, terminal);
  for (const { path, bytes } of sources) {
    // Detect the kind by content alone, not by the file's name.
    if (fileKind({ path: '', bytes }) !== 'cluster') continue;
    const method = `skein stack config -c ${path} > compose.yaml`;
    throw new CommandError(
      `${path} is a cluster file; convert it to a Compose file first: ${method}`,
    );
  }
  const options = {
    ...(name !== undefined && { name }),
    profiles: flags.profile,
    targets: flags.targets ?? [],
    builds: scopeOf(flags),
  };
  const around = projectContext(flags);
  const { result, fetched } = await wholeProject(
    name === undefined ? sources[0].path : `stack ${name}`,
    { ...variables, sources, around, name },
    (context) => {
      const loaded = loadComposeFiles(sources, context, options);
      return { ...loaded, desired: stackOf(loaded) };
    },
  );
  const { desired, outside } = result;
  if (fetched !== undefined) requireComparable(desired, fetched.stored);
  const notes = problemLines(desired.notes);
  if (flags.strict && notes.length > 0) {
    throw new CommandError(['--strict: the files contain keys that have no effect', ...notes]);
  }
  printFileNotes(terminal, noteLines(desired.notes));
  terminal.err(fetched === undefined ? envFileWarning(result, around) : otherDotEnvWarning(result));
  const { relativeBinds, pwdBinds, project } = outside;
  return { ...desired, relativeBinds, pwdBinds, project, ...(fetched && { fetched }) };
}

type Loaded = Pick<ReturnType<typeof loadComposeFiles>, 'active' | 'outside'>;

function envFileWarning({ active, outside }: Loaded, { envFiles }: FileContext): string {
  if (envFiles === undefined || envFiles.some((path) => outside.isDotEnv(path))) return '';
  const services = servicesReading(active, (path) => outside.isDotEnv(path));
  if (services.length === 0) return '';
  return (
    `Warning: --env-file does not replace "env_file: .env", so the values of .env go to ${namesText(services)}. ` +
    'To give each stack its own, see "skein env import --help"\n'
  );
}

function otherDotEnvWarning({ active, outside }: Loaded): string {
  const isOther = (path: string): boolean => basename(path) === '.env' && !outside.isDotEnv(path);
  const services = servicesReading(active, isOther);
  if (services.length === 0) return '';
  return (
    `Warning: the values of another directory's .env go to ${namesText(services)}; ` +
    'the stored variables replace only the .env beside the first Compose file\n'
  );
}

/** Says where the variables are from, if they are not from `.env`. */
export function printVariables(terminal: Terminal, { fetched }: ProjectStack): void {
  if (fetched !== undefined)
    terminal.err(`Variables: ${fetched.count} from the cluster; .env is not used\n`);
}

export async function projectSummary(
  paths: readonly string[],
  flags: ProjectFlags,
  terminal: Terminal,
): Promise<ProjectSummary> {
  const sources = await projectSources(paths, flags, terminal);
  return whole(sources[0].path, () => readSummary(sources, projectContext(flags)));
}

/** The top-level keys that select the stack and the cluster. */
const SELECTING_KEYS = /^name:.*|^x-skein:.*(?:\r?\n(?:[ #].*)?$)*/gm;

/** The stack and context that invalid files were meant for. Undefined if they do not show that. */
export function intendedProject(flags: ProjectFlags): ProjectSummary | undefined {
  const paths = findComposeFiles(flags) ?? [];
  if (paths.includes(STANDARD_INPUT)) return undefined;
  const attempt = (kept: RegExp | undefined, envFlags: ProjectFlags) => {
    try {
      const [first, ...others] = paths.map((path): Source => {
        const bytes = reading(path, () => machine.readFile(path));
        if (kept === undefined) return { path, bytes };
        const parts = new TextDecoder().decode(bytes).match(kept) ?? [];
        return { path, bytes: Buffer.from([...parts, 'services: {}'].join('\n')) };
      });
      return first && readSummary([first, ...others], projectContext(envFlags));
    } catch (error) {
      if (error instanceof ConfigError || error instanceof CommandError) return undefined;
      throw error;
    }
  };
  return (
    attempt(undefined, flags) ??
    attempt(SELECTING_KEYS, flags) ??
    attempt(SELECTING_KEYS, { 'env-file': [] })
  );
}

const invalid = (name: string, error: unknown): unknown =>
  error instanceof ConfigError
    ? new CommandError([`${name} is invalid`, ...error.message.split('\n')])
    : error;

/** @throws CommandError if `read` finds errors in this stack's files */
export function whole<T>(name: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw invalid(name, error);
  }
}

/** Like `whole`, for files that may use stored variables. */
export async function wholeProject<T>(
  name: string,
  project: Reading,
  read: (around: FileContext) => T,
): Promise<{ readonly result: T; readonly fetched?: Fetched }> {
  try {
    return await readWithVariables(project, read);
  } catch (error) {
    throw invalid(name, error);
  }
}
