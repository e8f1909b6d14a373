/** What a stack file refers to outside itself: other files, and variables. */
import { dirname, join, relative, resolve, sep } from 'node:path';
import { whyOf } from '../kit/why.ts';
import { isComposeSetting } from '../model/variables.ts';
import { SyntaxProblem } from '../spec/syntax/problem.ts';
import type { Mount } from '../wire/gen/types.ts';
import { ConfigError } from './problems.ts';
import type { Pairs } from './schema.ts';
import { textOf } from './source/encoding.ts';
import { type Lookup, rawVariablesOf, variablesOf } from './source/env-file.ts';
import type { Variables } from './source/interpolation.ts';
import { Budget, FILE_BYTES_MAX, FILE_TOO_LARGE } from './source/limits.ts';
import { isNames } from './source/shapes.ts';
import type { SourcePosition, Problem } from './source/tree.ts';
import type { LocalValue, StoredVariables } from './stored-variables.ts';
import { UnsetPlaces } from './unset.ts';
import { VariableUses } from './variable-uses.ts';

/** What reading a file needs of the machine. */
export type FileContext = {
  /** May stop reading once it has more than `FILE_BYTES_MAX` bytes. */
  readonly readFile: (path: string) => Uint8Array;
  /** Whether both paths lead to one existing file. Absent where there are no links. */
  readonly isSameFile?: (path: string, other: string) => boolean;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The absolute paths of files that replace `.env`. A later file overrides an earlier one. */
  readonly envFiles?: readonly string[];
  /** For files with `x-skein.variables: cluster`, which are otherwise refused. With `ignored` they read `.env`. */
  readonly stored?: StoredVariables | 'ignored';
  /** The stack is listed only by a pattern, so its builds get names of their own. */
  readonly isPreview?: boolean;
  /** Set if `x-skein.stacks` has chosen the files. Files with that key are otherwise refused. */
  readonly listed?: {
    /** The absolute paths of the env files that belong to other stacks, which may include `.env`. */
    readonly foreignEnvFiles: readonly string[];
    /** By their real paths, the untracked files that belong to other stacks, each with the cause and fix of its refusal. */
    readonly foreignFiles?: ReadonlyMap<string, string>;
  };
};

/** Where a project's Compose files are on this machine. */
export type LocalProject = Partial<NonNullable<FileContext['listed']>> & {
  readonly directory: string;
  /** Whether they have `x-skein.variables: cluster`, also if this command reads `.env`. */
  readonly hasStoredVariables: boolean;
};

/** An `env_file` or `label_file` of a service. */
export type VariableFile = {
  readonly path: string;
  readonly isRequired: boolean;
  /** Whether its values are taken as written, including quotes. */
  readonly isRaw: boolean;
};

/** Where a variable that is used inside a file of variables is looked up. */
export type Scope = {
  /** Wins over the earlier lines of the file. */
  readonly first: Lookup;
  readonly last: Lookup;
};

export const NO_VARIABLES: Lookup = () => undefined;

/** By `bindKey`: the source of each relative bind mount, as `./data`, `../data` or `~/data`. */
export type RelativeBinds = ReadonlyMap<string, string>;

export const bindKey = ({ source, target }: Mount): string => JSON.stringify([source, target]);

/** The codes with which an optional file counts as absent. */
const ABSENT = ['ENOENT', 'EISDIR'];

/** The error of a text that needs a stored value, before those are fetched. */
export const NOT_FETCHED = 'this value depends on the stored variables';

/** Part of the error for another stack's file. */
export const FOREIGN_FILE = 'in x-skein.stacks';

export class Outside {
  readonly #path: string;
  readonly #around: FileContext;
  readonly #problems: Problem[];
  readonly #notes: Problem[] | undefined;
  readonly #reportedUnset = new Set<string>();
  #dotEnv: ReadonlyMap<string, string> | undefined;
  #dotEnvProblems: readonly Problem[] = [];
  readonly budget = new Budget();
  readonly unset = new UnsetPlaces();
  readonly uses = new VariableUses();
  readonly relativeBinds = new Map<string, string>();
  /** The same for sources that start with `$PWD`. */
  readonly pwdBinds = new Map<string, string>();
  /** The absolute paths of the files of variables that services and includes have asked for. */
  readonly variableFiles = new Set<string>();
  /** The Compose files that `include` and `extends` name, as their positions spell them. */
  readonly namedSources = new Set<string>();
  /** The names that each file of variables sets, by its absolute path. */
  readonly namesByFile = new Map<string, readonly string[]>();
  #usedPwd: string | undefined;
  /** Set if they replace `.env`. */
  #stored: StoredVariables | undefined;
  #hasStoredVariables = false;

  /**
   * @param path the file from which relative paths are resolved
   * @param problems receives the errors in files of variables
   * @param notes selects Compose's rules and receives its warnings: `$NAME` is a variable too, and an unset
   * variable is empty. In a cluster file an unset variable is an error.
   */
  constructor(path: string, around: FileContext, problems: Problem[], notes?: Problem[]) {
    this.#path = path;
    this.#around = around;
    this.#problems = problems;
    this.#notes = notes;
  }

  readonly #ofProcess: Lookup = (name) =>
    Object.hasOwn(this.#around.environment, name) ? this.#around.environment[name] : undefined;

  /** A variable of this process, of the `.env` beside the file, which is read on first use, or a stored one. */
  readonly valueOf: Lookup = (name) =>
    this.#stored === undefined
      ? this.#local(name)?.value
      : this.#stored.valueOf(name, (each) => this.#local(each));

  #local(name: string): LocalValue | undefined {
    const ofProcess = this.#ofProcess(name);
    if (ofProcess !== undefined) return { value: ofProcess, from: 'shell' };
    const value = this.#ownDotEnv().get(name);
    if (value === undefined || this.#isReplaced(name)) return undefined;
    const isOfDotEnv = this.#around.envFiles === undefined && !isComposeSetting(name);
    const cause = isOfDotEnv ? this.#whyForeign('.env') : undefined;
    if (cause === undefined) return { value, from: 'env-file' };
    const text = `cannot take ${name} from .env: ${cause}`;
    throw new ConfigError([{ file: this.#path, line: 1, column: 1, text }]);
  }

  /** Whether the stored variables replace what `#ownDotEnv` has for the name. */
  #isReplaced(name: string): boolean {
    const isOfDotEnv = this.#around.envFiles === undefined;
    return this.#stored !== undefined && isOfDotEnv && !isComposeSetting(name);
  }

  /** Lets the stored variables replace `.env`. False if the caller cannot supply them. */
  useStored(): boolean {
    const { stored } = this.#around;
    this.#hasStoredVariables = true;
    if (typeof stored !== 'object') return stored === 'ignored';
    stored.isRequested = true;
    this.#stored = stored;
    return true;
  }

  get project(): LocalProject {
    const directory = this.pathOf('.');
    return { directory, hasStoredVariables: this.#hasStoredVariables, ...this.#around.listed };
  }

  /** Notes that a variable selects the stack or its cluster. False if its only value is in `.env` or stored. */
  selectsWith(name: string): boolean {
    if (this.#stored === undefined) return true;
    this.#stored.selecting.add(name);
    const isElsewhere = this.#stored.has(name) || this.#ownDotEnv().has(name);
    return this.#local(name) !== undefined || !isElsewhere;
  }

  /**
   * For the texts of a Compose file. One that needs a stored value fails with `NOT_FETCHED` until those are fetched,
   * which matters only if the command uses that text.
   */
  deferring(lookup: Lookup): Lookup {
    const stored = this.#stored;
    if (stored === undefined) return lookup;
    return (name) => {
      if (stored.awaits(name) && this.#local(name) === undefined)
        throw new SyntaxProblem(NOT_FETCHED);
      return lookup(name);
    };
  }

  /** Notes that the command uses a text that has failed with `NOT_FETCHED`. */
  needStored(): void {
    if (this.#stored !== undefined) this.#stored.isNeeded = true;
  }

  isDotEnv(name: string): boolean {
    return this.pathOf(name) === this.pathOf('.env');
  }

  /** Whether this is another entry's env file, or a `.env` that belongs to other stacks. */
  isForeign(name: string): boolean {
    if (this.isDotEnv(name)) return this.#whyForeign(name) !== undefined;
    return this.#among(name, this.#around.listed?.foreignEnvFiles) !== undefined;
  }

  #among(name: string, paths: Iterable<string> = []): string | undefined {
    if (this.#stored !== undefined && this.isDotEnv(name)) return undefined;
    const { isSameFile } = this.#around;
    return Iterator.from(paths).find(
      (path) => path === this.pathOf(name) || isSameFile?.(path, this.pathOf(name)) === true,
    );
  }

  /** Undefined unless the file belongs to other stacks. */
  #whyForeign(name: string): string | undefined {
    if (this.#among(name, this.#around.listed?.foreignEnvFiles) !== undefined) {
      return (
        `it is not this stack's env_file ${FOREIGN_FILE}, so it may have another stack's passwords; ` +
        `name the stack's own file instead, as with "env_file: !override [FILE]" for a service, or use stored variables`
      );
    }
    const files = this.#around.listed?.foreignFiles;
    return files?.get(this.#among(name, files.keys()) ?? '');
  }

  #refuseForeign(name: string): void {
    const cause = this.#whyForeign(name);
    if (cause !== undefined) throw new SyntaxProblem(`cannot use the file ${name}: ${cause}`);
  }

  /** The file on this machine may have the values of another stack. @throws SyntaxProblem */
  refuseDotEnv(name: string): void {
    this.#refuseForeign(name);
    if (this.#stored === undefined) return;
    const fix = 'pass them with "env_file: .env"';
    if (this.isDotEnv(name))
      throw new SyntaxProblem(`cannot use the file .env: the stored variables replace it; ${fix}`);
    // Replacing it too would give other specs in a checkout that lacks the link.
    if (this.#around.isSameFile?.(this.pathOf(name), this.pathOf('.env')) === true) {
      throw new SyntaxProblem(
        `cannot use the file ${name}: it is the same file as .env, which the stored variables replace; ${fix}`,
      );
    }
  }

  readonly isSetHere = (name: string): boolean => this.#ofProcess(name) !== undefined;

  /** The variables for a text at `place`. Each use counts against the budget. */
  variablesAt(place: SourcePosition, lookup: Lookup = this.valueOf): Variables {
    return {
      hasShortForm: this.#notes !== undefined,
      missing: (name) => this.#unset(name, place),
      hintFor: (name) => this.#hintFor(name),
      onOmitted: (name) => this.unset.add(place, name),
      onUse: (name, fallback) =>
        this.uses.add(place, { name, ...(fallback !== undefined && { fallback }) }),
      valueOf: (name) => {
        const value = lookup(name);
        if (name === 'PWD') this.#usedPwd = this.#ofProcess(name);
        for (const other of this.unset.behind(name, value)) this.unset.add(place, other);
        for (const use of this.uses.behind(name, value)) this.uses.add(place, use);
        this.budget.spend(place, { text: value?.length ?? 0 });
        return value;
      },
    };
  }

  /** Undefined without stored variables, and inside `.env` or an `--env-file`, which cannot use them. */
  #hintFor(name: string): string | undefined {
    return this.#dotEnv === undefined ? undefined : this.#stored?.hintFor(name);
  }

  #unset(name: string, place: SourcePosition): string {
    if (this.#notes === undefined) {
      throw new SyntaxProblem(
        `the variable ${name} is not set; set it in the environment or in .env, or ` +
          `use \${${name}:-default}; for the literal text, use $\${${name}}`,
      );
    }
    const hint = this.#hintFor(name);
    if (hint !== undefined) {
      throw new SyntaxProblem(
        `the variable ${name} is neither stored nor set; ${hint}, or write \${${name}:-} if it may be empty`,
      );
    }
    if (this.#stored !== undefined) {
      // Of `.env`, only Compose's own settings are used.
      if (this.#around.envFiles === undefined) return '';
      throw new SyntaxProblem(
        `the variable ${name} is not set; an --env-file cannot use stored variables`,
      );
    }
    this.unset.add(place, name);
    if (!this.#reportedUnset.has(name)) {
      const text =
        `the variable ${name} is not set and is replaced by an empty string; set ` +
        `it in the environment or in .env, and write \${${name}:?} if it is required`;
      this.#notes.push({ ...place, text });
      this.#reportedUnset.add(name);
    }
    return '';
  }

  /**
   * @param place where the file is named
   * @throws SyntaxProblem if it cannot be read
   */
  file(name: string, place: SourcePosition): Uint8Array {
    this.refuseDotEnv(name);
    const bytes = this.#read(name, place, []);
    return bytes ?? new Uint8Array();
  }

  /** Undefined if reading fails with one of the `tolerated` codes. */
  #read(
    name: string,
    place: SourcePosition,
    tolerated: readonly unknown[],
  ): Uint8Array | undefined {
    this.budget.spendRead(place);
    let bytes: Uint8Array;
    try {
      bytes = this.#around.readFile(this.pathOf(name));
    } catch (error) {
      if (error instanceof Error && 'code' in error && tolerated.includes(error.code)) {
        return undefined;
      }
      throw new SyntaxProblem(`cannot read "${name}": ${whyOf(error)}`);
    }
    if (bytes.length > FILE_BYTES_MAX) {
      throw new ConfigError([{ ...place, text: `cannot read "${name}": ${FILE_TOO_LARGE}` }]);
    }
    this.budget.spend(place, { text: bytes.length });
    return bytes;
  }

  /** Resolves the source of a relative bind mount, and notes it in `relativeBinds`. */
  bind(written: Mount): Mount {
    this.refuseDotEnv(written.source);
    const mount = { ...written, source: this.pathOf(written.source) };
    const start = written.source.startsWith('~') ? '~' : '.';
    this.relativeBinds.set(bindKey(mount), this.#nameOf(mount.source, start));
    return mount;
  }

  /** Notes an absolute source in `pwdBinds` if the files use `$PWD` and it lies there. */
  noteAbsolute(mount: Mount): void {
    const pwd = this.#usedPwd;
    if (!pwd || !`${mount.source}/`.startsWith(`${pwd}/`)) return;
    // `$PWD` may lead through a symbolic link, which must not become part of the name.
    const path = resolve(`.${mount.source.slice(pwd.length)}`);
    this.#refuseForeign(path);
    this.pwdBinds.set(bindKey(mount), this.#nameOf(path, '.'));
  }

  #nameOf(source: string, start: '.' | '~'): string {
    const path = relative(this.pathOf(start), source);
    const isAbove = start === '.' && path.split(sep)[0] === '..';
    return isAbove ? path : `${start}/${path}`.replace(/\/$/, '');
  }

  /** The absolute path of the Compose file of a position. The command's own files are relative to its directory. */
  sourcePath(file: string): string {
    return this.namedSources.has(file) ? this.pathOf(file) : resolve(file);
  }

  canResolve(name: string): boolean {
    const hasHome = this.#around.environment['HOME'] !== undefined;
    return !name.startsWith('~') || (hasHome && /^~(?:\/|$)/.test(name));
  }

  /** Resolves a path from the file's directory, or with `~` from the home directory. */
  pathOf(name: string): string {
    const [, user, rest = ''] = /^~([^/]*)(?:\/(.*))?$/s.exec(name) ?? [];
    if (user === undefined) return resolve(dirname(this.#path), name);
    const home = this.#around.environment['HOME'] ?? '';
    if (!this.canResolve(name)) {
      throw new SyntaxProblem(
        `cannot expand "${name}": the home directory is unknown; use an absolute path`,
      );
    }
    return join(home, rest);
  }

  /**
   * Reads a file of variables. Errors inside it are reported with its own name and lines.
   *
   * @throws SyntaxProblem if it cannot be read
   */
  variablesIn(
    file: VariableFile,
    place: SourcePosition,
    scope: Scope = { first: NO_VARIABLES, last: this.valueOf },
  ): ReadonlyMap<string, string> {
    if (this.#stored === undefined || !this.isDotEnv(file.path)) {
      this.variableFiles.add(this.pathOf(file.path));
      const isHarmless =
        !file.isRequired &&
        this.#whyForeign(file.path) !== undefined &&
        this.#read(file.path, place, ABSENT) === undefined;
      if (!isHarmless) this.refuseDotEnv(file.path);
      return this.#parse(file, place, scope);
    }
    if (file.isRaw) {
      throw new SyntaxProblem(
        'cannot read .env with "format: raw": the stored variables replace it; store them with "skein env import --format raw", and remove the format here',
      );
    }
    const ofEnvFiles = this.#around.envFiles ? this.#ownDotEnv() : new Map<string, string>();
    const values = this.#stored.all(
      ofEnvFiles,
      (name) => this.#local(name),
      (name) => scope.first(name) ?? scope.last(name),
      place,
    );
    for (const value of values.values())
      this.budget.spend(place, { values: 1, text: value.length });
    return values;
  }

  #parse(
    { path: name, isRequired, isRaw }: VariableFile,
    place: SourcePosition,
    { first, last }: Scope,
  ): ReadonlyMap<string, string> {
    const bytes = this.#read(name, place, isRequired ? [] : ABSENT);
    if (bytes === undefined) {
      this.unset.add(place, name);
      return new Map();
    }
    const file = /^[~/]/.test(name) ? this.pathOf(name) : join(dirname(this.#path), name);
    const text = textOf(bytes, file);
    this.budget.spend(place, { values: lineCount(text) });
    const inherited = this.#notes === undefined ? NO_VARIABLES : first;
    const variablesAt = (at: SourcePosition, own: Lookup): Variables =>
      this.variablesAt(at, (key) => first(key) ?? own(key) ?? last(key));
    const onValue = (key: string, value: string, at: SourcePosition): void => {
      if (this.#dotEnv === undefined && this.#isReplaced(key)) return;
      this.unset.define(key, value, at);
      this.uses.define(key, value, at);
    };
    const values = isRaw
      ? rawVariablesOf(text, this.variablesAt(place, inherited).valueOf)
      : variablesOf(text, variablesAt, { file, problems: this.#problems, onValue });
    this.namesByFile.set(this.pathOf(name), [...values.keys()]);
    return values;
  }

  /** The errors in `.env`, or in the files that replace it. */
  envFileProblems(): readonly Problem[] {
    this.#ownDotEnv();
    return this.#dotEnvProblems;
  }

  #ownDotEnv(): ReadonlyMap<string, string> {
    if (this.#dotEnv !== undefined) return this.#dotEnv;
    const { envFiles } = this.#around;
    const place = { file: this.#path, line: 1, column: 1 };
    const values = new Map<string, string>();
    const last: Lookup = (name) => this.#ofProcess(name) ?? values.get(name);
    // In a cluster file's `.env`, earlier lines win over the process.
    const first = this.#notes === undefined ? NO_VARIABLES : this.#ofProcess;
    const known = this.#problems.length;
    for (const path of envFiles ?? ['.env']) {
      const file = { path, isRequired: envFiles !== undefined, isRaw: false };
      try {
        for (const [name, value] of this.#parse(file, place, { first, last }))
          values.set(name, value);
      } catch (error) {
        if (!(error instanceof SyntaxProblem)) throw error;
        if (file.isRequired) throw new ConfigError([{ ...place, text: error.message }]);
        this.#problems.push({ ...place, text: error.message });
      }
    }
    this.#dotEnvProblems = this.#problems.slice(known);
    this.#dotEnv = values;
    return values;
  }

  /** Gives each name without a value the value of the variable of that name, if it is set. */
  withValues(pairs: Pairs, place: SourcePosition): Pairs {
    const { valueOf } = this.variablesAt(place);
    if (isNames<string | null>(pairs)) {
      return new Map([...pairs].map(([name, value]) => [name, value ?? valueOf(name) ?? value]));
    }
    return pairs.map((text) => {
      const value = text === undefined || text.includes('=') ? undefined : valueOf(text);
      return value === undefined ? text : `${text}=${value}`;
    });
  }
}

/** Of the lines that are neither blank nor comments. */
function lineCount(text: string): number {
  const start = /^[^\S\n\r]*[^\s#]/gm;
  let count = 0;
  while (start.test(text)) count += 1;
  return count;
}
