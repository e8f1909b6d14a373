/** Reads the Compose files that `project.ts` chooses, and what they say about the stack's names and cluster. */
import { delimiter, resolve } from 'node:path';
import { skeinCommand } from '../../shared/client/diagnosis/diagnosis.ts';
import { type ProjectSummary, readSummary } from '../../shared/stack/compose/compose-file.ts';
import type { Source } from '../../shared/stack/compose/project/project.ts';
import { readStacks } from '../../shared/stack/compose/project/stacks-key.ts';
import { type FileContext, Outside } from '../../shared/stack/outside.ts';
import { ConfigError } from '../../shared/stack/problems.ts';
import { FILE_BYTES_MAX } from '../../shared/stack/source/limits.ts';
import { CommandError, ExitCode, reading } from './command-error.ts';
import { machine } from './machine.ts';
import { namePreview, nameStack } from './named-stack.ts';
import {
  defaultListsFor,
  findComposeFiles,
  mentionsStacks,
  plainFiles,
  type ProjectFiles,
  type ProjectFlags,
  StackList,
  STANDARD_INPUT,
} from './project.ts';
import type { Terminal } from './terminal/terminal.ts';

export const invalid = (name: string, error: unknown): unknown =>
  error instanceof ConfigError
    ? new CommandError([`${name} is invalid`, ...error.message.split('\n')])
    : error;

/** What an error calls invalid. A listed stack has files that the command line does not show. */
export const subjectOf = (name: string, { listed, environment }: FileContext): string => {
  const stack = listed && environment['COMPOSE_PROJECT_NAME'];
  return stack ? `stack ${stack}` : name;
};

/** @throws CommandError if `read` finds errors in this stack's files */
export function whole<T>(name: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw invalid(name, error);
  }
}

export const fileSource = (path: string): Source => ({
  path,
  bytes: reading(`the Compose file ${path}`, () => machine.readFile(path)),
});

/** The first file is read twice, but standard input gives its content only once. */
const inputs = new WeakMap<Terminal, Uint8Array>();

async function sourceOf(path: string, terminal: Terminal): Promise<Source> {
  if (path !== STANDARD_INPUT) return fileSource(path);
  const bytes = inputs.get(terminal) ?? (await terminal.read(FILE_BYTES_MAX));
  inputs.set(terminal, bytes);
  return { path: 'stdin', bytes };
}

/** @throws CommandError if a file cannot be read */
export async function stackSources(
  paths: readonly string[],
  terminal: Terminal,
): Promise<readonly [Source, ...Source[]]> {
  const [first, ...others] = await Promise.all(paths.map((path) => sourceOf(path, terminal)));
  if (first === undefined)
    throw new CommandError('specify a Compose file with --compose-file', ExitCode.USAGE);
  return [first, ...others];
}

/** Undefined if the first file has no `x-skein.stacks`. @throws CommandError */
export function stackListIn(first: Source, flags: ProjectFlags): StackList | undefined {
  if (!mentionsStacks(first.bytes)) return undefined;
  const entries = whole(first.path, () => readStacks(first));
  return entries && new StackList(entries, flags);
}

/** As the first file, an entry's file would hide the list, and the stack would be the directory's. */
function refuseEntryFile(first: string, flags: ProjectFlags): void {
  for (const path of defaultListsFor(flags)) {
    const stacks =
      stackListIn(fileSource(path), { 'compose-file': [path] })?.stacksWith(first) ?? [];
    if (stacks.length === 0) continue;
    throw new CommandError(
      `cannot use ${first} as the first Compose file: ${path} lists it for ${stacks.join(', ')}. Name the stack instead of this file`,
      ExitCode.USAGE,
    );
  }
}

/** Undefined without Compose files or `x-skein.stacks`. @throws CommandError */
export async function readStackList(
  flags: ProjectFlags,
  terminal: Terminal,
): Promise<StackList | undefined> {
  const [path] = findComposeFiles(flags) ?? [];
  if (path === undefined) return undefined;
  const list = stackListIn(await sourceOf(path, terminal), flags);
  if (list === undefined) refuseEntryFile(path, flags);
  return list;
}

/** The files of a command that reads the services. Its calls then name a listed stack. @param exitCode if there are none @throws CommandError */
export async function stackFiles(
  flags: ProjectFlags,
  name: string | undefined,
  terminal: Terminal,
  exitCode?: ExitCode,
): Promise<ProjectFiles> {
  const list = await readStackList(flags, terminal);
  const files = list?.filesOf(name) ?? plainFiles(flags, exitCode);
  if (list !== undefined) nameStack(name ?? list.chosen);
  if (files.preview !== undefined) namePreview(files.preview);
  return files;
}

/** The files that `COMPOSE_FILE` names, in the environment or in the env file of the project at `path`. */
function composeFileVariable(path: string, around: FileContext): readonly string[] {
  const { valueOf } = new Outside(path, around, [], []);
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
  if (stackListIn(fileSource(base), flags) !== undefined) return;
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
  { paths, around }: ProjectFiles,
  flags: ProjectFlags,
  terminal: Terminal,
): Promise<readonly [Source, ...Source[]]> {
  if (flags['compose-file'] === undefined && around.listed === undefined) {
    const named = composeFileVariable(paths[0] ?? '', around);
    if (named.length > 0 && keyOf(named) !== keyOf(paths)) {
      throw new CommandError(
        `COMPOSE_FILE is not supported; name the files instead: -c ${named.join(' -c ')}`,
        ExitCode.USAGE,
      );
    }
  }
  return stackSources(paths, terminal);
}

const keyOf = (paths: readonly string[]): string => paths.map((path) => resolve(path)).join('\n');

export async function projectSummary(
  files: ProjectFiles,
  flags: ProjectFlags,
  terminal: Terminal,
): Promise<ProjectSummary> {
  const sources = await projectSources(files, flags, terminal);
  return whole(subjectOf(sources[0].path, files.around), () => readSummary(sources, files.around));
}

/** The top-level keys that select the stack and the cluster. */
const SELECTING_KEYS = /^name:.*|^x-skein:.*(?:\r?\n(?:[ #].*)?$)*/gm;

function selectingPart(path: string): Source {
  const parts = new TextDecoder().decode(fileSource(path).bytes).match(SELECTING_KEYS) ?? [];
  return { path, bytes: Buffer.from([...parts, 'services: {}'].join('\n')) };
}

/** The stack and context that invalid files were meant for. Undefined if they do not show that. */
export function intendedProject(
  flags: ProjectFlags,
  name: string | undefined,
): ProjectSummary | undefined {
  const found = findComposeFiles(flags) ?? [];
  const [base] = found;
  if (base === undefined || found.includes(STANDARD_INPUT)) return undefined;
  const attempt = (read: (path: string) => Source, tried: ProjectFlags) => {
    try {
      const list = stackListIn(read(base), tried);
      const { paths, around } = list?.summaryFilesOf(list.choose(name)) ?? plainFiles(tried);
      return readSummary([read(base), ...paths.slice(1).map(read)], around);
    } catch (error) {
      if (error instanceof ConfigError || error instanceof CommandError) return undefined;
      throw error;
    }
  };
  return (
    attempt(fileSource, flags) ??
    attempt(selectingPart, flags) ??
    attempt(selectingPart, { ...flags, 'env-file': [] })
  );
}
