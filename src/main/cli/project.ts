/** Decides which Compose files and env files a command reads. The code that parses them is loaded later. */
import { accessSync, constants, existsSync } from 'node:fs';
import { dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { Flags } from '@oclif/core';
import { isPattern, patternOf } from '../../shared/model/previews.ts';
import type { StackEntry } from '../../shared/stack/compose/project/stacks-key.ts';
import type { FileContext } from '../../shared/stack/outside.ts';
import { CommandError, ExitCode, reading } from './command-error.ts';
import { machine } from './machine.ts';

export const STANDARD_INPUT = '-';

/** The default files of Docker Compose. */
export const COMPOSE_NAMES = [
  'compose.yaml',
  'compose.yml',
  'docker-compose.yaml',
  'docker-compose.yml',
];

/** The override file beside a default Compose file, if there is one. */
export const overridesOf = (path: string): readonly string[] =>
  ['yaml', 'yml']
    .map((ending) => path.replace(/\.ya?ml$/, `.override.${ending}`))
    .filter((file) => existsSync(file))
    .slice(0, 1);

export const projectFlags = {
  'compose-file': Flags.string({
    char: 'c',
    description:
      'Compose file, or "-" for standard input; repeatable, and later files override earlier files (default: compose.yaml in the current directory)',
    multiple: true,
    multipleNonGreedy: true,
  }),
  'env-file': Flags.string({
    description:
      'File with the variables of the Compose files, instead of .env; repeatable (default: COMPOSE_ENV_FILES)',
    multiple: true,
    multipleNonGreedy: true,
  }),
};

export type ProjectFlags = {
  readonly 'compose-file'?: readonly string[] | undefined;
  readonly 'env-file'?: readonly string[] | undefined;
  /** Whether the command is for the project's own cluster of `skein up`. */
  readonly isLocal?: boolean;
  /** Whether `--context`, `--socket` or their variables choose the cluster. */
  readonly isClusterChosen?: boolean;
};

const defaultFileIn = (directory: string): string | undefined =>
  COMPOSE_NAMES.map((name) => join(directory, name)).find((path) => existsSync(path));

export function findComposeFiles(flags: ProjectFlags): readonly string[] | undefined {
  if (flags['compose-file'] !== undefined) return flags['compose-file'];
  const path = defaultFileIn('.');
  return path === undefined ? undefined : [path, ...overridesOf(path)];
}

/** @throws CommandError if there are none */
function composeFiles(flags: ProjectFlags, exitCode: ExitCode = ExitCode.USAGE): readonly string[] {
  const paths = findComposeFiles(flags);
  if (paths !== undefined) return paths;
  throw new CommandError(
    'cannot find compose.yaml in the current directory; use --compose-file',
    exitCode,
  );
}

/** This host, with the env files of the flags or of `COMPOSE_ENV_FILES`. Their paths start at the current directory. */
export function projectContext(flags: ProjectFlags): FileContext {
  const listed = (process.env['COMPOSE_ENV_FILES'] ?? '').split(',').map((path) => path.trim());
  const paths = flags['env-file'] ?? listed.filter((path) => path !== '');
  for (const path of paths) reading(`the env file ${path}`, () => accessSync(path, constants.R_OK));
  return paths.length === 0
    ? machine
    : { ...machine, envFiles: paths.map((path) => resolve(path)) };
}

export type ProjectFiles = {
  readonly paths: readonly string[];
  readonly around: FileContext;
  /** The stack's name, if it is listed only by a pattern. */
  readonly preview?: string;
  /** The stack's key in `x-skein.stacks`, and all entries. The cluster of `skein up` has none. */
  readonly listing?: { readonly key: string; readonly entries: () => readonly ListedEntry[] };
};

/** The files of an entry, without what flags add. */
export type ListedEntry = {
  readonly key: string;
  readonly composeFiles: readonly string[];
  readonly envFiles: readonly string[];
  /** Set if the entry inherits that file. */
  readonly dotEnv: string | undefined;
  readonly around: FileContext;
};

/** Those of a project without `x-skein.stacks`. @throws CommandError */
export const plainFiles = (flags: ProjectFlags, exitCode?: ExitCode): ProjectFiles => ({
  paths: composeFiles(flags, exitCode),
  around: projectContext(flags),
});

/** Spares a project without `x-skein.stacks` the parsing of its first file, and that file's errors. A mount is no key. */
export function mentionsStacks(bytes: Uint8Array): boolean {
  const text = new TextDecoder().decode(bytes);
  return text.includes('x-skein') && /[\s{,"']stacks["']?\s*:(?!\/)/.test(text);
}

function mayHaveList(path: string | undefined): path is string {
  if (path === undefined) return false;
  try {
    return path === STANDARD_INPUT || mentionsStacks(machine.readFile(path));
  } catch {
    // A command that needs the file reports why it cannot be read.
    return false;
  }
}

/** The default Compose files whose list may have the first `-c` file: here, and beside that file. */
export function defaultListsFor({ 'compose-file': [first] = [] }: ProjectFlags): readonly string[] {
  if (first === undefined || first === STANDARD_INPUT) return [];
  return [...new Set(['.', dirname(first)].map(defaultFileIn))]
    .filter(mayHaveList)
    .filter((path) => !isSame(path, first));
}

export const mayListStacks = (flags: ProjectFlags): boolean =>
  mayHaveList(findComposeFiles(flags)?.[0]) || defaultListsFor(flags).length > 0;

/** The default Compose file of the nearest directory above this one that has any. */
export function composeFileAbove(directory = process.cwd()): string | undefined {
  const parent = dirname(directory);
  if (parent === directory) return undefined;
  return defaultFileIn(relative('.', parent)) ?? composeFileAbove(parent);
}

/** `COMPOSE_PROJECT_NAME` of the shell. That of an env file chooses no listed stack, or a forgotten name would. */
export const stackOfShell = (): string | undefined =>
  machine.environment['COMPOSE_PROJECT_NAME'] || undefined;

/**
 * The stacks of `x-skein.stacks` (MNG230 to MNG239). A stack's name already selects its variables, keys and services.
 * Here it selects its files too, so that no forgotten flag can turn staging into production. A name without an entry
 * of its own is a preview if it matches a pattern's.
 */
export class StackList {
  readonly #entries: ReadonlyMap<string, StackEntry>;
  readonly #flags: ProjectFlags;
  readonly #first: string;

  constructor(entries: ReadonlyMap<string, StackEntry>, flags: ProjectFlags) {
    this.#entries = entries;
    this.#flags = flags;
    this.#first = composeFiles(flags)[0] ?? '';
  }

  /** The names and the patterns. */
  get keys(): readonly string[] {
    return [...this.#entries.keys()];
  }

  get names(): readonly string[] {
    return this.keys.filter((key) => !isPattern(key));
  }

  /** @param stack a name or a pattern */
  has(stack: string): boolean {
    return this.#entries.has(this.#keyOf(stack));
  }

  #keyOf(stack: string): string {
    return this.#entries.has(stack) ? stack : (patternOf(stack) ?? stack);
  }

  /** For a pattern too. The cluster of `skein up` has no previews. */
  isPreview(stack: string): boolean {
    return this.has(stack) && isPattern(this.#keyOf(stack)) && this.#flags.isLocal !== true;
  }

  /** The stack of a command that names none. It may be unlisted. */
  get chosen(): string | undefined {
    return stackOfShell() ?? (this.names.length === 1 ? this.names[0] : undefined);
  }

  /** The listed stack to which a full name such as `shop_db` belongs. */
  ownerOf(name: string): string | undefined {
    const [start = ''] = name.split('_', 1);
    return [...this.names, start]
      .filter((stack) => this.has(stack) && name.startsWith(`${stack}_`))
      .toSorted()
      .at(-1);
  }

  /** The listed stacks whose entries have this Compose file. */
  stacksWith(path: string): readonly string[] {
    return this.keys.filter((stack) => hasFile(this.#composeFilesOf(stack), path));
  }

  /** @param advice how to name a stack in this command @throws CommandError if none is named or chosen */
  choose(name: string | undefined, advice = 'Name one'): string {
    const stack = name ?? this.chosen;
    if (stack !== undefined) return stack;
    throw new CommandError(
      `cannot choose a stack: ${this.#description}. ${advice}, or set COMPOSE_PROJECT_NAME`,
      ExitCode.USAGE,
    );
  }

  get #description(): string {
    const names = this.keys.join(', ').replace(/, ([^,]+)$/, ' and $1');
    return `${this.#first === STANDARD_INPUT ? 'stdin' : this.#first} has ${names}`;
  }

  /** For a command that reads the services. @throws CommandError unless the stack is listed */
  filesOf(name: string | undefined): ProjectFiles {
    if (this.#flags.isLocal === true) return this.#localFiles();
    const stack = this.choose(name);
    if (this.has(stack) && isPattern(stack)) {
      throw new CommandError(
        `cannot use the pattern ${stack} as a stack; name one of its previews, such as ${exampleOf(stack)}`,
        ExitCode.USAGE,
      );
    }
    if (this.has(stack)) return this.#ownFiles(stack, this.#envFilesOf(stack));
    throw new CommandError(
      `cannot find stack ${stack} in x-skein.stacks: ${this.#description}. Correct the name, or add it there`,
      ExitCode.USAGE,
    );
  }

  /** For a command that needs only names and the context, and so works for an unlisted stack or without its env files. */
  summaryFilesOf(stack: string): ProjectFiles {
    if (!this.has(stack)) return this.#files(stack, []);
    return this.#ownFiles(stack, this.#envFilesOf(stack).filter(existsSync));
  }

  /** @throws CommandError if one of the entry's env files cannot be read */
  requireEnvFiles(stack: string): void {
    projectContext({ 'env-file': this.#envFilesOf(stack) });
  }

  /** Like `summaryFilesOf`, as if `--env-file` named this file. @throws CommandError if only other entries have it */
  filesWithEnvFile(stack: string, path: string): ProjectFiles {
    const flags = { ...this.#flags, 'env-file': [path] };
    return new StackList(this.#entries, flags).summaryFilesOf(stack);
  }

  /** `skein up` is for development, so it gets the override file, and an entry's files only if the shell names it. */
  #localFiles(): ProjectFiles {
    const stack = stackOfShell();
    const { paths, around } = plainFiles(this.#flags);
    if (stack === undefined || !this.has(stack))
      return { paths, around: { ...around, listed: { foreignEnvFiles: [] } } };
    const flags = { ...this.#flags, 'compose-file': paths };
    return new StackList(this.#entries, flags).#files(stack, this.#envFilesOf(stack));
  }

  #placed(paths: readonly string[] = []): readonly string[] {
    return paths.map((path) => (isAbsolute(path) ? path : join(dirname(this.#first), path)));
  }

  #composeFilesOf(stack: string): readonly string[] {
    return [this.#first, ...this.#placed(this.#entries.get(this.#keyOf(stack))?.files)];
  }

  #envFilesOf(stack: string): readonly string[] {
    return this.#placed(this.#entries.get(this.#keyOf(stack))?.envFiles);
  }

  #envFilesOrDefaultOf(stack: string): readonly string[] {
    const listed = this.#envFilesOf(stack);
    return listed.length === 0 && !this.isPreview(stack) ? this.#placed(['.env']) : listed;
  }

  /** Like `#files`. @throws CommandError if a flag or variable adds a file that only other entries have */
  #ownFiles(stack: string, read: readonly string[]): ProjectFiles {
    const files = this.#files(stack, read);
    for (const path of [...files.paths, ...(files.around.envFiles ?? [])]) {
      if (files.preview !== undefined && hasFile(this.#placed(['.env']), path)) {
        throw new CommandError(
          `cannot use .env for ${stack}: a preview never reads it. Give the pattern an env_file of its own, or stored variables`,
          ExitCode.USAGE,
        );
      }
      const owners = this.keys.filter((each) =>
        hasFile([...this.#composeFilesOf(each), ...this.#envFilesOrDefaultOf(each)], path),
      );
      if (owners.length === 0 || owners.includes(this.#keyOf(stack))) continue;
      throw new CommandError(
        `cannot use ${relative('.', path)} for stack ${stack}: in x-skein.stacks it belongs to ${owners.join(', ')}. Name that stack, or add the file to the entry of ${this.#keyOf(stack)}`,
        ExitCode.USAGE,
      );
    }
    const entries = () => this.keys.map((key) => this.#entryOf(key));
    return { ...files, listing: { key: this.#keyOf(stack), entries } };
  }

  #entryOf(key: string): ListedEntry {
    const envFiles = this.#envFilesOf(key);
    const list = new StackList(this.#entries, { 'compose-file': [this.#first], 'env-file': [] });
    const { paths, around } = list.#files(key, envFiles.filter(isReadable));
    const [dotEnv] = envFiles.length === 0 ? this.#envFilesOrDefaultOf(key) : [];
    return { key, composeFiles: paths.slice(1), envFiles, dotEnv, around };
  }

  /** @param read those of the entry's env files that are read */
  #files(stack: string, read: readonly string[]): ProjectFiles {
    const { 'compose-file': named = [], 'env-file': namedEnvFiles = [] } = this.#flags;
    const isPreview = this.isPreview(stack);
    const replacesDotEnv = isPreview || this.#envFilesOf(stack).length > 0;
    const around = projectContext(
      replacesDotEnv ? { 'env-file': [...read, ...namedEnvFiles] } : this.#flags,
    );
    const dotEnv = this.#placed(['.env']);
    const ownEnvFiles = [...this.#envFilesOrDefaultOf(stack), ...(around.envFiles ?? [])];
    const foreignEnvFiles = [...dotEnv, ...this.keys.flatMap((each) => this.#envFilesOf(each))]
      .filter((path) => !hasFile(ownEnvFiles, path))
      .map((path) => resolve(path));
    // Merging a file twice would repeat the items of its lists.
    const paths = [...this.#composeFilesOf(stack), ...named].filter(
      (path, at, all) => all.findIndex((other) => isSame(path, other)) === at,
    );
    return {
      paths,
      ...(isPreview && { preview: stack }),
      around: {
        ...around,
        ...(isPreview && { isPreview }),
        ...(replacesDotEnv && { envFiles: around.envFiles ?? [] }),
        environment: { ...around.environment, COMPOSE_PROJECT_NAME: exampleOf(stack) },
        listed: { foreignEnvFiles },
      },
    };
  }
}

/** A name that stands for the pattern where the files need one. Any other name stays as it is. */
const exampleOf = (stack: string): string => stack.replace('*', '1');

function isReadable(path: string): boolean {
  try {
    accessSync(path, constants.R_OK);
    return true;
  } catch {
    return false;
  }
}

const isSame = (path: string, other: string): boolean =>
  resolve(path) === resolve(other) || machine.isSameFile?.(path, other) === true;

const hasFile = (paths: readonly string[], path: string): boolean =>
  paths.some((other) => isSame(path, other));
